//go:build !linux

package timerslack

// Raise has nothing to do, because only Linux has this setting.
func Raise() {}
