package nodes

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/certificate"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/server"
)

const certsHelp = `Generates everything needed to try TLS and authentication: a CA certificate, a node certificate for
localhost and each --host, a client certificate, a principals file, an API key for each role, and a
cluster key. All nodes of a cluster can use the same directory.

The CA's private key is discarded, so it cannot sign anything later. The certificates are valid for
100 years. --renew replaces the CA and both certificates, and keeps the hosts and all other files.
Running nodes reload them, and every client then needs the new ca.pem.`

// The files that `certs dev` creates.
const (
	devCA         = "ca.pem"
	devNode       = "node"   // .pem and .key
	devClient     = "client" // .pem and .key
	devPrincipals = "auth.yaml"
	devKeys       = "keys"
)

// devIssuer is the name of the CA.
const devIssuer = "sealane dev"

func certsCommand(a *cli.App) *cobra.Command {
	var hosts []string
	var renew bool
	dev := &cobra.Command{
		Use: "dev DIRECTORY", Short: "Generate test certificates, principals and API keys",
		Long: certsHelp, Args: cli.Args("DIRECTORY"),
		RunE: func(_ *cobra.Command, args []string) error {
			if renew {
				return renewDevCerts(args[0], hosts)
			}
			if err := MakeDevCerts(args[0], hosts); err != nil {
				return err
			}
			fmt.Fprintf(a.Out,
				`%[1]s holds an authority, certificates, principals, an API key for each role, and a cluster key.

Start a node:
  sealane serve --data-dir DATA --tls-cert %[1]s/node.pem --tls-key %[1]s/node.key --tls-ca %[1]s/ca.pem --auth-config %[1]s/auth.yaml --cluster-key %[1]s/cluster.keys

`, args[0])
			howToCall(a, args[0], "127.0.0.1:7451")
			return nil
		},
	}
	dev.Flags().StringSliceVar(&hosts, "host", nil,
		"additional host names and IP addresses of the nodes, comma-separated")
	dev.Flags().BoolVar(&renew, "renew", false, "replace the CA and the certificates in an existing directory")
	return cli.Group("certs", "Generate certificates for trying out TLS", dev)
}

// howToCall prints example calls for a node that uses the files in dir. The API key and the certificate are passed as
// files, so that they do not appear in process listings.
func howToCall(a *cli.App, dir, http string) {
	fmt.Fprintf(a.Out,
		`Call it, as the role whose key you take (%[3]s), or with the client's certificate, which has them all:
  sealane message list --tls-ca %[1]s/ca.pem --api-key %[1]s/keys/reader
  curl --cacert %[1]s/ca.pem --cert %[1]s/client.pem --key %[1]s/client.key https://%[2]s/v1/messages
`, dir, http, strings.Join(access.RoleNames(), ", "))
}

// MakeDevCerts writes development certificates, principals and keys to a new or empty directory.
func MakeDevCerts(dir string, hosts []string) error {
	if hasData(dir) {
		return cli.Usagef("%s is not empty: name a new directory, nothing is overwritten", dir)
	}
	contents, err := devCertificates(append([]string{"localhost", "127.0.0.1", "::1"}, hosts...))
	if err != nil {
		return err
	}
	contents[secret.KeyFileName] = []byte(secret.NewKey())
	principals := "# Who may call: docs/operating/security.md. A change of this file counts within a second.\n" +
		"principals:\n"
	for _, role := range access.RoleNames() {
		k := access.NewKey()
		contents[filepath.Join(devKeys, role)] = []byte(k.Text + "\n")
		principals += fmt.Sprintf("  - name: dev-%[1]s\n    namespace: default\n    roles: [%[1]s]\n"+
			"    keys: [{id: %[2]q, sha256: %[3]s}]\n", role, k.ID, k.SHA256)
	}
	principals += fmt.Sprintf("  - name: dev\n    namespace: default\n    roles: [%s]\n    certificates: [CN=dev]\n",
		strings.Join(access.RoleNames(), ", "))
	contents[devPrincipals] = []byte(principals)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	// The keys directory must not exist yet, so that only one of two concurrent commands proceeds.
	if err := os.Mkdir(filepath.Join(dir, devKeys), 0o700); err != nil {
		return err
	}
	return writePrivate(dir, contents)
}

// renewDevCerts replaces the certificates that MakeDevCerts has written. The node's keeps its hosts, and gains more.
func renewDevCerts(dir string, more []string) error {
	old, err := tls.LoadX509KeyPair(filepath.Join(dir, devNode+".pem"), filepath.Join(dir, devNode+".key"))
	if err != nil {
		return cli.Usagef("renew needs a directory that `sealane certs dev` has filled: %v", err)
	}
	if issuer := old.Leaf.Issuer.CommonName; issuer != devIssuer {
		return cli.Usagef("renew replaces only the certificates of `sealane certs dev`, and these are from %q", issuer)
	}
	hosts := slices.Concat(old.Leaf.DNSNames, more)
	for _, address := range old.Leaf.IPAddresses {
		hosts = append(hosts, address.String())
	}
	contents, err := devCertificates(slices.Compact(slices.Sorted(slices.Values(hosts))))
	if err != nil {
		return err
	}
	return writePrivate(dir, contents)
}

// devCertificates returns the files of a new CA, and of a node and a client that it has signed, by name.
func devCertificates(hosts []string) (map[string][]byte, error) {
	authority, err := certificate.NewAuthority(devIssuer)
	if err != nil {
		return nil, err
	}
	node, err := authority.Node("sealane node", hosts...)
	if err != nil {
		return nil, err
	}
	client, err := authority.Client("dev")
	if err != nil {
		return nil, err
	}
	return map[string][]byte{
		devCA:              authority.PEM,
		devNode + ".pem":   node.Cert,
		devNode + ".key":   node.Key,
		devClient + ".pem": client.Cert,
		devClient + ".key": client.Key,
	}, nil
}

// writePrivate writes files that only their owner can read.
func writePrivate(dir string, contents map[string][]byte) error {
	var errs []error
	for name, b := range contents {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), b, 0o600))
	}
	return errors.Join(errs...)
}

// UseDevCerts configures a node to use the files that MakeDevCerts has written to dir.
func UseDevCerts(cfg *server.Config, dir string) {
	in := func(name string) string { return filepath.Join(dir, name) }
	cfg.TLSCert = in(devNode + ".pem")
	cfg.TLSKey = in(devNode + ".key")
	cfg.TLSCA = in(devCA)
	cfg.AuthConfig = in(devPrincipals)
}
