package storage_test

import "testing"

// unlessShort returns full, or short under -short.
func unlessShort(full, short int) int {
	if testing.Short() {
		return short
	}
	return full
}

// skipIfShort skips a test that takes seconds, at least under the race detector.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes seconds")
	}
}
