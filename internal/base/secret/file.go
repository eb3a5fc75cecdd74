package secret

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/sealane/sealane/internal/base/durable"
)

// KeyFileName is the name under which a directory keeps its cluster keys.
const KeyFileName = "cluster.keys"

// KeyWarningHeader is the gRPC response header in which ClusterService.Backup passes on the node's KeyWarning.
const KeyWarningHeader = "sealane-key-warning-bin"

// KeyWarning returns a warning for the operator who takes a backup, if the node's cluster key file is inside its data
// directory and so would be lost with it. Otherwise it returns "".
func KeyWarning(keyFile, dataDir string) string {
	file, err := filepath.Abs(keyFile)
	if err != nil || keyFile == "" || dataDir == "" {
		return ""
	}
	dir, err := filepath.Abs(dataDir)
	if err != nil || !strings.HasPrefix(file, dir+string(filepath.Separator)) {
		return ""
	}
	if _, err := os.Stat(file); err != nil {
		return "" // a node generates its key only when it first needs one
	}
	return "the cluster key is in the node's data directory and in no backup, " +
		"and the secrets of destinations are lost without it: copy " + file + " to a safe place on another machine"
}

// EnsureKeyFile returns the path of the cluster keys in dir, and first creates the directory and a key if there is
// none. It is for a node that runs alone; the nodes of a cluster must share one file.
func EnsureKeyFile(dir string) (path string, err error) {
	path = filepath.Join(dir, KeyFileName)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	if err := durable.CreateFile(path, NewKey()); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return path, nil
}
