package trust

import (
	"bytes"
	"crypto/ed25519"
	"slices"
	"testing"
)

func TestVouchers(t *testing.T) {
	const incarnation = 7
	founder, second, third, stranger := NewMemberKey(), NewMemberKey(), NewMemberKey(), NewMemberKey()
	vouch := func(own Vouchers, signer, subject ed25519.PrivateKey, index uint64) Vouchers {
		return must(own.Vouch(signer, PublicKey(subject), incarnation, index))
	}
	ofSecond := vouch(nil, founder, second, 10)
	ofThird := vouch(ofSecond, second, third, 20)
	for _, c := range []struct {
		name    string
		chain   Vouchers
		subject ed25519.PrivateKey
		index   uint64
		known   ed25519.PrivateKey
		want    bool
	}{
		{"one generation later", ofSecond, second, 9, founder, true},
		{"two generations later", ofThird, third, 9, founder, true},
		{"vouched for by a member, after the founder has left", ofThird, third, 15, second, true},
		{"known to be removed", ofSecond, second, 10, founder, false},
		{"vouched for by a node that is known to be removed", vouch(ofSecond, second, stranger, 99), stranger, 15, founder, false},
		{"vouched for by itself", vouch(ofSecond, second, second, 99), second, 15, founder, false},
		{"of another cluster", must(Vouchers(nil).Vouch(founder, PublicKey(second), 8, 10)), second, 9, founder, false},
		{"without vouchers", nil, second, 9, founder, false},
	} {
		isMember := func(key string) bool { return key == PublicKey(c.known) }
		if got := JoinedAfter(must(c.chain.Verify(PublicKey(c.subject))), incarnation, c.index, isMember); got != c.want {
			t.Errorf("a node that is %s: accepted %t", c.name, got)
		}
	}

	if _, err := ofThird.Verify(PublicKey(stranger)); err == nil {
		t.Error("a node passes with the vouchers of another")
	}
	if _, err := slices.Concat(ofSecond, vouch(nil, stranger, third, 20)).Verify(PublicKey(third)); err == nil {
		t.Error("a chain with a gap passes")
	}
	for i := range ofThird {
		changed := slices.Clone(ofThird)
		changed[i] ^= 1
		if _, err := changed.Verify(PublicKey(third)); err == nil {
			t.Fatalf("a chain passes with byte %d changed", i)
		}
	}
}

func TestLongChainKeepsItsNewestVouchers(t *testing.T) {
	var chain Vouchers
	signer := NewMemberKey()
	for index := range uint64(2 * maxVouchers) {
		next := NewMemberKey()
		chain = must(chain.Vouch(signer, PublicKey(next), 1, index+1))
		signer = next
	}
	var wire bytes.Buffer
	check(t, chain.Send(&wire))
	got := must(must(ReceiveVouchers(&wire)).Verify(PublicKey(signer)))
	if len(got) != maxVouchers || got[0].Index != maxVouchers+1 {
		t.Errorf("it has %d vouchers from index %d on", len(got), got[0].Index)
	}
}

func FuzzVouchers(f *testing.F) {
	member, subject := NewMemberKey(), PublicKey(NewMemberKey())
	f.Add(append([]byte{1}, must(Vouchers(nil).Vouch(NewMemberKey(), subject, 1, 2))...))
	f.Fuzz(func(t *testing.T, b []byte) {
		chain, err := ReceiveVouchers(bytes.NewReader(b))
		if err != nil {
			return
		}
		vouchers, _ := chain.Verify(subject)
		if JoinedAfter(vouchers, 1, 1, func(key string) bool { return key == PublicKey(member) }) {
			t.Error("bytes that were made without a member's key admit a node")
		}
	})
}
