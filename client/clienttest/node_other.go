//go:build !linux

package clienttest

import "os/exec"

func endWithParent(*exec.Cmd) {}
