//go:build !linux

package main

import (
	"errors"
	"os"
	"time"
)

// Options with a distance are refused on other systems, so these declarations only let the other parts compile.

type preciseTimer struct{}

func newPreciseTimer() (*preciseTimer, error)    { return nil, errors.ErrUnsupported }
func (*preciseTimer) sleepUntil(time.Time) error { return errors.ErrUnsupported }
func (*preciseTimer) close()                     {}

type slowSyncs struct{}

func newSlowSyncs(time.Duration) (*slowSyncs, error) { return nil, errors.ErrUnsupported }
func (*slowSyncs) do(func() error) error             { return errors.ErrUnsupported }
func (*slowSyncs) close() error                      { return nil }

func syncData(*os.File) error { return errors.ErrUnsupported }
