// Package access knows who may call a node, and what each may do.
//
// What it is. Callers reads the file of principals (--auth-config) and turns what a call shows, an API key or a certificate, into a Caller with
// a name, one namespace and roles. The rules say which roles each call is for.
//
// What it may not do. It keeps nothing per failed call: guessing costs a node a hash and a lookup. It never logs, returns or stores a key. A
// call without a rule is for nobody.
//
// Invariants it keeps: the namespace comes from the credential and from nowhere else (DESIGN 2); every refused credential looks the same.
//
// Where to start. rules.go is the table; callers.go judges credentials; file.go is the form of the file.
// stored.go adds the keys that were created through the API, and grant.go says who may create them.
package access
