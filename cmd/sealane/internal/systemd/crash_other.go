//go:build !linux

package systemd

import "errors"

func forbidCoreFiles() error { return errors.ErrUnsupported }
