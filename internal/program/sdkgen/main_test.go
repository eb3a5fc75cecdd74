package main

import (
	"os"
	"testing"
)

func TestGeneratedFilesAreCurrent(t *testing.T) {
	files, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range files {
		if got, err := os.ReadFile("../../../" + path); err != nil || string(got) != want {
			t.Errorf("%s is missing or differs from the OpenAPI document: run make sdk", path)
		}
	}
}
