package certificate

import (
	"crypto/tls"

	"google.golang.org/grpc/credentials"
)

// GRPC secures the gRPC listener.
func (f *Files) GRPC() credentials.TransportCredentials {
	return &transport{client: func() *tls.Config { return &tls.Config{MinVersion: tls.VersionTLS13} }, server: f.door}
}

// HTTP secures the HTTP listener.
func (f *Files) HTTP() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		c := f.door()
		c.NextProtos = []string{"h2", "http/1.1"}
		return c, nil
	}}
}

// door configures a client listener. A client certificate is optional, since the caller may have an API key. Session
// tickets are off, so that removing an authority takes effect at the next connection.
func (f *Files) door() *tls.Config {
	l := f.now.Load()
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{l.own}, ClientCAs: l.clients, ClientAuth: tls.VerifyClientCertIfGiven,
		SessionTicketsDisabled: true,
	}
}
