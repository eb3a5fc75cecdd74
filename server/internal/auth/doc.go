// Package auth loads and reloads a node's credentials, and identifies the caller of a request. The namespace always
// comes from the credential.
package auth
