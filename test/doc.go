// Package test holds the suites that cross packages, which README.md describes, and the scripts that run them.
package test
