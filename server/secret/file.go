package secret

import (
	"errors"
	"os"
	"path/filepath"
)

// KeyFileName is the name under which a directory keeps its cluster keys.
const KeyFileName = "cluster.keys"

// EnsureKeyFile returns the path of the cluster keys in dir, and first creates the directory and a key if there is none.
// It is for a node that runs alone; the nodes of a cluster must share one file.
func EnsureKeyFile(dir string) (path string, err error) {
	path = filepath.Join(dir, KeyFileName)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return path, nil
	}
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(NewKey())
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(path))
	}
	parent, err := os.Open(dir)
	if err != nil {
		return "", err
	}
	return path, errors.Join(parent.Sync(), parent.Close())
}
