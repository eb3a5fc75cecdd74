package definitions

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/internal/base/files"
	"github.com/sealane/sealane/internal/base/secret"
)

const encryptHelp = `Reads a secret from standard input and prints it encrypted, for use in a destination as {encrypted:
"sealed:…"}. It needs the nodes' cluster key file, but no running node. The output works only for
destinations in the given namespace, and need not be kept secret.

  printf %s "$TOKEN" | sealane secret encrypt --cluster-key cluster.keys`

const newKeyHelp = `Generates a cluster key and makes it the first line of FILE, which is created if it is missing. Copy the
file to every node (--cluster-key); no restart is needed. The new key encrypts once every node has it, and
all keys decrypt. Run ` + "`sealane cluster rotate-keys`" + ` before you remove an old key.`

func secretCommand(a *cli.App) *cobra.Command {
	var path, namespace string
	encrypt := &cobra.Command{
		Use:   "encrypt --cluster-key FILE",
		Short: "Encrypt a secret for a destination",
		Long:  encryptHelp,
		Args:  cli.Args(),
		RunE: func(*cobra.Command, []string) error {
			return encryptSecret(a, path, cmp.Or(keyNamespace(a, namespace), "default"))
		},
	}
	encrypt.Flags().StringVar(&path, "cluster-key", "", "the file of cluster keys; required")
	encrypt.Flags().StringVar(&namespace, "namespace", "",
		"namespace whose destinations may use the secret; default: the namespace 'default' ("+cli.EnvNamespace+")")
	key := &cobra.Command{
		Use: "new-key FILE", Short: "Generate a cluster key", Long: newKeyHelp, Args: cli.Args("FILE"),
		RunE: func(_ *cobra.Command, args []string) error { return addClusterKey(args[0]) },
	}
	return cli.Group("secret", "Encrypt, rotate and show the secrets of destinations", encrypt, key, secretRotate(a),
		secretReveal(a))
}

func encryptSecret(a *cli.App, path, namespace string) error {
	if path == "" {
		return cli.Usagef("cluster-key is required")
	}
	keys, err := files.Read(path)
	if err != nil {
		return cli.Usagef("cluster-key: %s: %w", path, cli.Cause(err))
	}
	ring, err := secret.Parse(keys)
	if err != nil {
		return cli.Usagef("cluster-key: %w", err)
	}
	plain, err := readSecret(a)
	if err != nil {
		return err
	}
	text, err := ring.Seal(namespace, plain)
	if err != nil {
		return cli.Usagef("standard input: %w", err)
	}
	if a.JSON() {
		return a.PrintRaw(map[string]string{"encrypted": text})
	}
	fmt.Fprintln(a.Out, text)
	return nil
}

// readSecret reads a secret from standard input. It reads a little past the size limit, so that an oversized secret is
// refused rather than truncated.
func readSecret(a *cli.App) (string, error) {
	b, err := io.ReadAll(io.LimitReader(a.In, secret.MaxPEMBytes+3))
	return strings.TrimRight(string(b), "\r\n"), err
}

// addClusterKey makes a new cluster key the first line of a file. The file is replaced atomically, so that no node
// reads half of it. The temporary file is created exclusively before the old one is read, so that concurrent commands
// cannot lose each other's key.
func addClusterKey(path string) error {
	temp := path + ".new"
	next, err := os.OpenFile(temp, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, os.ErrExist) {
		return cli.Usagef("%s exists: another command is changing %s, or was killed: then remove it", temp, path)
	}
	if err != nil {
		return cli.Usagef("%s: %w", temp, cli.Cause(err))
	}
	err = writeClusterKeys(next, path)
	if err = errors.Join(err, next.Close()); err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return durable.SyncDir(filepath.Dir(path))
}

// writeClusterKeys writes a new cluster key followed by those of the file at path. It keeps the old file's owner and
// mode, because the command often runs as root and the node does not.
func writeClusterKeys(next *os.File, path string) error {
	old, err := files.Read(path)
	if err == nil {
		err = copyOwnerAndMode(next, path)
	} else if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return cli.Usagef("%s: %w", path, cli.Cause(err))
	}
	all := append([]byte(secret.NewKey()), old...)
	if _, err := secret.Parse(all); err != nil {
		return cli.Usagef("%s: %w", path, err)
	}
	if _, err := next.Write(all); err != nil {
		return err
	}
	return next.Sync()
}

// copyOwnerAndMode gives f the owner and the mode of the file at path.
func copyOwnerAndMode(f *os.File, path string) error {
	old, err := os.Stat(path)
	if err != nil {
		return err
	}
	own, err := f.Stat()
	if err != nil {
		return err
	}
	was, is := old.Sys().(*syscall.Stat_t), own.Sys().(*syscall.Stat_t)
	if was.Uid != is.Uid || was.Gid != is.Gid {
		if err := f.Chown(int(was.Uid), int(was.Gid)); err != nil {
			return err
		}
	}
	return f.Chmod(old.Mode().Perm())
}
