// Package webservers tests delivery to real web servers that are reloaded and restarted during a backlog. The servers
// have their default settings, the destination has only a URL, and a round trip takes 80 ms.
//
// Every server passes each request that it handles to a testreceiver, whose record the audit compares with the ledger.
//
// The tests need Linux and root, because they run in a network namespace of their own. Start reading at
// webservers_linux_test.go. link_linux_test.go makes the distance, and servers_linux_test.go starts the servers.
package webservers
