package main

import "testing"

func TestParsePosition(t *testing.T) {
	shard, index, err := parsePosition("12:3456")
	if shard != 12 || index != 3456 || err != nil {
		t.Errorf("got %d, %d, %v", shard, index, err)
	}
	for _, position := range []string{"", "12", "12:"} {
		if _, _, err := parsePosition(position); err == nil {
			t.Errorf("accepted %q", position)
		}
	}
}
