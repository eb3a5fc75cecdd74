// Package client tests the Go client against a real node. The tests are not beside the client, because `go mod tidy` in
// a program that imports it would then fetch every dependency of the server.
package client
