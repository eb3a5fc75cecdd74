package storage_test

import "testing"

// unlessShort returns full, or short under -short.
func unlessShort(full, short int) int {
	if testing.Short() {
		return short
	}
	return full
}
