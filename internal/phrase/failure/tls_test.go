package failure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestSubclassFollowsTheErrorsType(t *testing.T) {
	unverified := func(err error) error { return &tls.CertificateVerificationError{Err: err} }
	for _, c := range []struct {
		err  error
		want string
	}{
		{unverified(x509.UnknownAuthorityError{}), "TLS_UNTRUSTED"},
		{unverified(x509.CertificateInvalidError{Reason: x509.Expired}), "TLS_EXPIRED"},
		{unverified(x509.HostnameError{Certificate: &x509.Certificate{}, Host: "example.com"}), "TLS_WRONG_NAME"},
		{tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"}, "TLS_PLAIN_PORT"},
		{unverified(x509.CertificateInvalidError{Reason: x509.IncompatibleUsage}), ""},
		{unverified(x509.SystemRootsError{}), ""},
		{errors.New("x509: certificate signed by unknown authority"), ""},
		{io.EOF, ""},
	} {
		detail := TLSDetail(c.err)
		if got := Subclass("TLS", detail); got != c.want {
			t.Errorf("%q has the subclass %q, want %q", detail, got, c.want)
		}
		if !strings.HasSuffix(detail, c.err.Error()) {
			t.Errorf("%q lacks the error %q", detail, c.err)
		}
		if got := Subclass("PROXY", detail); got != "" {
			t.Errorf("another class has the subclass %q", got)
		}
	}
}
