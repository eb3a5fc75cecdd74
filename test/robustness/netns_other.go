//go:build !linux

package robustness

import "errors"

// ErrNoNamespaces means that this system has no network namespaces.
var ErrNoNamespaces = errors.New("robustness: no network namespaces here: not Linux")

// NewNamespaces returns ErrNoNamespaces.
func NewNamespaces() (Net, error) { return nil, ErrNoNamespaces }
