//go:build !linux

package realnode

import "os/exec"

func endWithParent(*exec.Cmd) {}
