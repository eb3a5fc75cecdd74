package systemd

import "golang.org/x/sys/unix"

// forbidCoreFiles does not use RLIMIT_CORE, which the kernel ignores where it pipes core files to a program.
func forbidCoreFiles() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }
