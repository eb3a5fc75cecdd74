package trust

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
)

const (
	tokenPrefix = "slt_"
	// MaxTokenBytes exceeds the size of any valid token, even with maxTokenAddresses addresses of the greatest length.
	MaxTokenBytes     = 4 << 10
	maxTokenAddresses = 5
)

// Token is the invitation with which one new node joins a cluster.
type Token struct {
	Node string `json:"node"`
	// Seed is the seed of the private key whose public half the invitation names. The new node proves that it has the
	// key, and never sends it.
	Seed []byte `json:"seed"`
	// Authority is the SHA-256 of the certificate of the cluster's authority, with which the new node authenticates the
	// cluster.
	Authority []byte `json:"authority"`
	// Members are the peer addresses at which the token can be redeemed.
	Members []string `json:"members"`
}

// NewToken generates a token for the cluster that has these credentials. It names at most maxTokenAddresses members.
func (files Shared) NewToken(node string, members []string) (Token, error) {
	s, err := files.parse()
	if err != nil {
		return Token{}, err
	}
	sum := sha256.Sum256(s.authority.cert.Raw)
	members = members[:min(len(members), maxTokenAddresses)]
	return Token{Node: node, Seed: NewMemberKey().Seed(), Authority: sum[:], Members: members}, nil
}

// Key returns the private key with which the token's holder authenticates.
func (t Token) Key() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(t.Seed) }

// Text encodes the token as a string without spaces.
func (t Token) Text() string {
	b, _ := json.Marshal(t) // cannot fail: a Token has only strings and bytes
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// ParseToken decodes the result of Text. It ignores white space, since a terminal may have wrapped the line, and any
// text around the token, such as the advice that is printed with it.
func ParseToken(text string) (t Token, err error) {
	_, rest, ok := strings.Cut(text, tokenPrefix)
	if !ok {
		_, rest, ok = strings.Cut(strings.Join(strings.Fields(text), ""), tokenPrefix)
	}
	if !ok {
		return Token{}, errors.New("holds no token, which begins with " + tokenPrefix)
	}
	encoded := ""
	for part := range strings.FieldsSeq(rest) {
		encoded += part
		if t, err = decodeToken(encoded); err == nil {
			return t, nil
		}
	}
	return decodeToken(encoded)
}

func decodeToken(encoded string) (Token, error) {
	var t Token
	b, err := base64.RawURLEncoding.DecodeString(encoded)
	if err == nil {
		err = json.Unmarshal(b, &t)
	}
	complete := t.Node != "" && len(t.Seed) == ed25519.SeedSize && len(t.Authority) == sha256.Size
	if err != nil || !complete || len(t.Members) == 0 || len(t.Members) > maxTokenAddresses {
		return Token{}, errors.New("holds a token that is incomplete or damaged; copy it again")
	}
	return t, nil
}
