// Package testcheck ends a test whose step has the wrong error. It imports only the standard library, so that the tests
// of every layer may use it.
//
// A package that checks many steps gives NoError a short name:
//
//	var must = testcheck.NoError
package testcheck

import "errors"

// T is the part of a test that the checks need. Unlike testing.TB, it also fits a test of package rapid.
type T interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// NoError ends the test unless a step has succeeded.
func NoError(t T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ErrorIs ends the test unless a step has failed with a certain error.
func ErrorIs(t T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("error is %v, want %v", err, want)
	}
}
