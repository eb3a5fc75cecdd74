package request

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
)

// Sizes of pages and tokens.
const (
	defaultPageSize = 100
	MaxPageSize     = 1000
	// maxTokenBytes bounds the length of a page token.
	maxTokenBytes = 4096
	tokenVersion  = 1
)

// Listing says which listing a page token belongs to.
type Listing byte

// Listings. A token names its listing, so that it cannot be used with another one.
const (
	ListMessages      Listing = 1
	ListDeadLetters   Listing = 2
	ListUncertain     Listing = 3
	ListLanes         Listing = 4
	ListDestinations  Listing = 5
	ListOperations    Listing = 6
	ListStreams       Listing = 7
	ListSubscriptions Listing = 8
	ListNamespaces    Listing = 9
	ListAPIKeys       Listing = 10
	CountDeadLetters  Listing = 11
	TraceEvent        Listing = 12
	ListHistories     Listing = 13
	EraseByAttribute  Listing = 14
	ListUndoneChanges Listing = 15
	ListEntries       Listing = 20
)

// PageSize reads how many rows a page may have.
func PageSize(n int32) (int, error) {
	switch {
	case n == 0:
		return defaultPageSize, nil
	case n < 0 || n > MaxPageSize:
		return 0, apierr.Invalid("page_size", "is %d, want 1 to %d, or 0 for %d", n, MaxPageSize, defaultPageSize)
	}
	return int(n), nil
}

// A page token holds a version, the listing, the first 8 bytes of a hash of the filters, the listing's cursor, and a
// CRC32C over all of these.
const (
	tokenHead = 1 + 1 + 8
	tokenTail = 4
)

var tokenSums = crc32.MakeTable(crc32.Castagnoli)

// PageToken encodes the token for the next page.
func PageToken(l Listing, filters uint64, state []byte) string {
	b := make([]byte, 0, tokenHead+len(state)+tokenTail)
	b = append(b, tokenVersion, byte(l))
	b = binary.BigEndian.AppendUint64(b, filters)
	b = append(b, state...)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, tokenSums))
	return base64.RawURLEncoding.EncodeToString(b)
}

// ErrDamagedToken is the error for a page token, or a cursor in one, that cannot be parsed.
var ErrDamagedToken = badToken("it is damaged")

func badToken(why string) error {
	return apierr.FieldError("page_token", fmt.Errorf("%w: %s", apierr.ErrPageToken, why))
}

// ParsePageToken returns the cursor in a token. An empty token means the first page, which has no cursor.
func ParsePageToken(l Listing, filters uint64, text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	if len(text) > maxTokenBytes {
		return nil, ErrDamagedToken
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) < tokenHead+tokenTail {
		return nil, ErrDamagedToken
	}
	body := b[:len(b)-tokenTail]
	sum := binary.BigEndian.Uint32(b[len(b)-tokenTail:])
	switch {
	case crc32.Checksum(body, tokenSums) != sum:
		return nil, ErrDamagedToken
	case body[0] != tokenVersion:
		return nil, badToken("it is of another version")
	case Listing(body[1]) != l:
		return nil, badToken("it belongs to another listing")
	case binary.BigEndian.Uint64(body[2:]) != filters:
		return nil, badToken("it belongs to other filters")
	}
	return body[tokenHead:], nil
}

// FiltersOf returns a short hash of a list request's filters, which ties a page token to them. It ignores the paging
// and consistency fields, and the fields named in ignore.
func FiltersOf(req proto.Message, ignore ...string) uint64 {
	m := proto.Clone(req)
	r := m.ProtoReflect()
	for _, name := range append([]string{"page_size", "page_token", "consistency", "positions", "wait"}, ignore...) {
		if f := r.Descriptor().Fields().ByTextName(name); f != nil {
			r.Clear(f)
		}
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return 0 // only a request that could not have been received cannot be marshalled
	}
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}
