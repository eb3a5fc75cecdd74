package adapter

import (
	"crypto/tls"
	"crypto/x509"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/secrecy/conceal"
)

// Warnings reports a secret that has been given as the name of a variable.
func (s Secret) Warnings() []string {
	if conceal.Variable(s.Ref.Env) == conceal.Hidden {
		return []string{s.Field + " names a variable that could be a secret, so diffs and logs hide the name; " +
			"if it is the secret itself, give it as value"}
	}
	return nil
}

// TLSWarnings reports the certificates and keys of a target with which no connection can be made. secret is as for
// Definition.Warnings.
func TLSWarnings(
	kind string, secret func(catalog.SecretRef) (string, bool), ca, clientCert, clientKey catalog.SecretRef,
) (list []string) {
	if roots, ok := secret(ca); ok && !x509.NewCertPool().AppendCertsFromPEM([]byte(roots)) {
		list = append(list, kind+".tls.ca holds no PEM certificate: nothing can be sent with it")
	}
	chain, hasChain := secret(clientCert)
	key, hasKey := secret(clientKey)
	if _, err := tls.X509KeyPair([]byte(chain), []byte(key)); hasChain && hasKey && err != nil {
		list = append(list, kind+".tls.client_cert and client_key are not a PEM certificate and its unencrypted key")
	}
	return list
}
