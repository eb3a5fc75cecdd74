package failure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"regexp"
)

// The usual causes of a failed handshake are subclasses, because programs match the class TLS. A subclass is stored as
// a code at the start of the failure's detail. Only TLSDetail writes that place, so a receiver cannot choose the code.
var subclassCode = regexp.MustCompile(`^(TLS_[A-Z_]+): `)

// TLSDetail returns the text of a handshake's error, after the code of its subclass if the error's type has one.
func TLSDetail(err error) string {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "TLS_UNTRUSTED: " + err.Error()
	case isInvalid && invalid.Reason == x509.Expired:
		return "TLS_EXPIRED: " + err.Error()
	case errors.As(err, new(x509.HostnameError)):
		return "TLS_WRONG_NAME: " + err.Error()
	case errors.As(err, new(tls.RecordHeaderError)):
		return "TLS_PLAIN_PORT: " + err.Error()
	}
	return err.Error()
}

// Subclass returns the code that TLSDetail has put into a stored detail, or "".
func Subclass(class, detail string) string {
	if found := subclassCode.FindStringSubmatch(detail); found != nil && class == "TLS" {
		return found[1]
	}
	return ""
}
