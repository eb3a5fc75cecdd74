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
	// MaxTokenBytes is more than a token with maxTokenAddresses of the longest addresses has.
	MaxTokenBytes     = 4 << 10
	maxTokenAddresses = 5
)

// Token invites one node.
type Token struct {
	Node string `json:"node"`
	// Seed is the private key that the invitation names. It is proved and never sent.
	Seed []byte `json:"seed"`
	// Authority is the SHA-256 of the certificate of the cluster's authority, by which the new node knows the cluster.
	Authority []byte `json:"authority"`
	// Members are peer addresses.
	Members []string `json:"members"`
}

// NewToken makes a token for the cluster that has these credentials. It names the first few of the members.
func (files Shared) NewToken(node string, members []string) (Token, error) {
	s, err := files.parse()
	if err != nil {
		return Token{}, err
	}
	sum := sha256.Sum256(s.authority.cert.Raw)
	members = members[:min(len(members), maxTokenAddresses)]
	return Token{Node: node, Seed: NewMemberKey().Seed(), Authority: sum[:], Members: members}, nil
}

// Key returns the key that the token's holder proves.
func (t Token) Key() ed25519.PrivateKey { return ed25519.NewKeyFromSeed(t.Seed) }

// Text returns the token as one word.
func (t Token) Text() string {
	b, _ := json.Marshal(t) // it has only strings and bytes
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// ParseToken reads what Text returned. It ignores white space, since a terminal may have wrapped the line.
func ParseToken(text string) (Token, error) {
	encoded, ok := strings.CutPrefix(strings.Join(strings.Fields(text), ""), tokenPrefix)
	if !ok {
		return Token{}, errors.New("holds no token, which begins with " + tokenPrefix)
	}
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
