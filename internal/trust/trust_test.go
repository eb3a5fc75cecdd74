package trust

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/test/support/testcheck"
)

var check = testcheck.NoError

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var hosts = []string{"n1.example", "192.0.2.1"}

func newDir(t *testing.T, s Shared) Dir {
	t.Helper()
	d := Dir(t.TempDir())
	check(t, d.Create(s, NewMemberKey()))
	must(d.Renew(hosts, time.Hour, time.Now()))
	return d
}

// connect returns the states of the two ends of a new TLS connection.
func connect(t *testing.T, d Dir) (client, server tls.ConnectionState) {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	own := must(tls.LoadX509KeyPair(d.Path(CertificateFile), d.Path(TLSKeyFile)))
	s := tls.Server(b, &tls.Config{Certificates: []tls.Certificate{own}, SessionTicketsDisabled: true})
	c := tls.Client(a, &tls.Config{InsecureSkipVerify: true})
	served := make(chan error)
	go func() { served <- s.Handshake() }()
	check(t, errors.Join(c.Handshake(), <-served))
	return c.ConnectionState(), s.ConnectionState()
}

func TestProofHoldsForOneEndOfOneConnection(t *testing.T) {
	d := newDir(t, must(NewShared(nil, nil, time.Now())))
	common, other := secret.NewKey(), secret.NewKey()
	sender := Prover{NewMemberKey(), must(secret.Parse([]byte(other + common)))}
	receiver := Prover{NewMemberKey(), must(secret.Parse([]byte(secret.NewKey() + common)))}
	client, server := connect(t, d)
	_, elsewhere := connect(t, d)
	var sent bytes.Buffer
	check(t, sender.send(&sent, &client, clientLabel))
	receive := func(p Prover, state *tls.ConnectionState, label string) (Proof, error) {
		return p.receive(bytes.NewReader(sent.Bytes()), state, label)
	}
	if got := must(receive(receiver, &server, clientLabel)); got.Key != PublicKey(sender.Key) || !got.SharesKey {
		t.Errorf("on its own connection it proves %+v", got)
	}
	if got := must(receive(Prover{receiver.Key, must(secret.Parse([]byte(secret.NewKey())))}, &server, clientLabel)); got.SharesKey {
		t.Error("it proves a key that it does not have")
	}
	if _, err := receive(receiver, &elsewhere, clientLabel); !errors.Is(err, ErrProof) {
		t.Errorf("relayed: %v", err)
	}
	if _, err := receive(sender, &client, serverLabel); !errors.Is(err, ErrProof) {
		t.Errorf("reflected: %v", err)
	}

	// A relay signs with a key of its own, and passes on the proofs of the cluster keys.
	var relayed bytes.Buffer
	check(t, (Prover{Key: NewMemberKey()}).send(&relayed, &elsewhere, clientLabel))
	spliced := append(relayed.Bytes()[:signedBytes], sent.Bytes()[signedBytes:]...)
	if got := must(receiver.receive(bytes.NewReader(spliced), &elsewhere, clientLabel)); got.SharesKey {
		t.Error("the proofs of cluster keys hold on another connection")
	}
}

func TestRenew(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		hosts []string
		life  time.Duration
		after time.Duration
		want  bool
	}{
		"early in its life":  {hosts, time.Hour, 29 * time.Minute, false},
		"after half":         {hosts, time.Hour, 31 * time.Minute, true},
		"long expired":       {hosts, time.Hour, 1000 * time.Hour, true},
		"the clock was fast": {hosts, time.Hour, -time.Hour, true},
		"a new address":      {[]string{"192.0.2.2"}, time.Hour, time.Minute, true},
		"a shorter life":     {hosts, time.Minute, time.Minute, true},
	} {
		d := newDir(t, must(NewShared(nil, nil, now)))
		if got := must(d.Renew(c.hosts, c.life, now.Add(c.after))); got != c.want {
			t.Errorf("%s: renewed is %t", name, got)
		}
		if must(d.Renew(c.hosts, c.life, now.Add(c.after))) {
			t.Errorf("%s: it is renewed twice", name)
		}
	}
}

// verify checks a node's certificate as a client does that trusts these authorities.
func verify(d Dir, trusted []byte) error {
	chain := must(decodeCertificates(must(os.ReadFile(d.Path(CertificateFile)))))
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), DNSName: hosts[0]}
	o.Roots.AppendCertsFromPEM(trusted)
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	return err
}

func TestClientsOutliveSomeAuthorities(t *testing.T) {
	first := must(NewShared(nil, nil, time.Now()))
	d, removed := newDir(t, first), newDir(t, first)
	for n := 1; n <= maxBridges+1; n++ {
		next, id, err := must(d.Shared()).Rotated("", true, time.Now())
		again, sameID, _ := next.Rotated(id, true, time.Now())
		if err != nil || sameID != id || !bytes.Equal(again.Trusted, next.Trusted) {
			t.Fatalf("a repeated rotation makes more: key %s then %s, error %v", id, sameID, err)
		}
		check(t, errors.Join(d.Install(next, false), d.Install(must(next.Only(id)), true)))
		must(d.Renew(hosts, time.Hour, time.Now()))
		if err := verify(d, first.Trusted); (err == nil) != (n <= maxBridges) {
			t.Errorf("after %d replacements, a client with the first authority gets %v", n, err)
		}
		trusted := must(d.Shared()).Trusted
		if verify(d, trusted) != nil || verify(removed, trusted) == nil {
			t.Errorf("after %d replacements, ca.pem does not tell the node from a removed one", n)
		}
	}
}

// A leader that was deposed may have spread another key, and secrets may be under it.
func TestInstallKeepsKeysUnlessExact(t *testing.T) {
	first := must(NewShared(nil, nil, time.Now()))
	d := newDir(t, first)
	for want := 2; want <= 3; want++ {
		next, id, _ := first.Rotated("", false, time.Now())
		check(t, d.Install(next, false))
		if ids := must(secret.Parse(must(d.Shared()).ClusterKeys)).IDs(); len(ids) != want || ids[0] != id {
			t.Errorf("it has the keys %v, want %d with %s first", ids, want, id)
		}
	}
	if bytes.Contains(must(d.Shared()).Authority, []byte(privateKeyBlock)) {
		t.Error("the authority's key is not encrypted")
	}
}

func TestTokenKnowsItsCluster(t *testing.T) {
	own, foreign := must(NewShared(nil, nil, time.Now())), must(NewShared(nil, nil, time.Now()))
	token := must(own.NewToken("n2", []string{"n1.example:7452"}))
	authority := must(decodeCertificates(own.Trusted))[0]
	leaf := func(s Shared) *x509.Certificate { return must(newDir(t, s).certificate(CertificateFile)) }
	if err := token.verify([]*x509.Certificate{leaf(own), authority}, hosts[0]); err != nil {
		t.Error(err)
	}
	for name, chain := range map[string][]*x509.Certificate{
		"another cluster":                  {leaf(foreign), must(decodeCertificates(foreign.Trusted))[0]},
		"another cluster with our ca.pem":  {leaf(foreign), authority},
		"a server that shows no authority": {leaf(own)},
	} {
		if token.verify(chain, hosts[0]) == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestTokenAmongOtherOutput(t *testing.T) {
	token := must(must(NewShared(nil, nil, time.Now())).NewToken("n2", []string{"n1.example:7452"}))
	text := token.Text()
	got, err := ParseToken("It works for an hour.\n" + text[:40] + "\n" + text[40:] + "\nOn the new host, run sealane init\n")
	if err != nil || !got.Key().Equal(token.Key()) {
		t.Errorf("the token is not found: %v", err)
	}
}

func FuzzParseToken(f *testing.F) {
	text := must(must(NewShared(nil, nil, time.Now())).NewToken("n2", []string{"n1.example:7452"})).Text()
	f.Add(text[:40] + "\r\n " + text[40:] + "\n")
	f.Add(text[:len(text)-5])
	f.Fuzz(func(t *testing.T, text string) {
		token, err := ParseToken(text)
		if err != nil {
			if strings.Contains(err.Error(), tokenPrefix+"ey") {
				t.Errorf("the error quotes the token: %v", err)
			}
			return
		}
		if again := must(ParseToken(token.Text())); !again.Key().Equal(token.Key()) {
			t.Error("the token changes when it is written and read")
		}
	})
}

func FuzzDecodeProof(f *testing.F) {
	binding := make([]byte, bindingBytes)
	p := Prover{NewMemberKey(), must(secret.Parse([]byte(secret.NewKey())))}
	f.Add(Prover{Key: NewMemberKey(), Ring: must(secret.Parse([]byte(secret.NewKey())))}.encode(binding))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, _ := p.decode(bytes.NewReader(b), binding); got.SharesKey || got.Key == PublicKey(p.Key) {
			t.Errorf("bytes that were made without the keys prove %+v", got)
		}
	})
}
