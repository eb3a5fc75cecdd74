package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	maxTokenBytes = 16 << 10
	// tokenPause is the least time between two requests for a token, and how often a file is read.
	tokenPause = time.Second
	// tokenWithin bounds one call of Options.Token.
	tokenWithin = 30 * time.Second
)

// tokenSource supplies the token for every call of a client, and renews it before it expires. The renewal runs in the
// background, so no call waits for it or fails with it while the old token lasts. An idle client renews nothing.
type tokenSource struct {
	fetch     func(context.Context) (string, error)
	isFile    bool
	plaintext bool
	client    *Client // owns the background work; set before the first call

	mu       sync.Mutex
	header   string
	expires  time.Time
	renewAt  time.Time
	failure  error         // of the last renewal
	renewing chan struct{} // closed at the end of the renewal under way; nil if there is none
}

// newTokenSource returns nil if the options have no token.
func newTokenSource(o Options) *tokenSource {
	s := &tokenSource{fetch: o.Token, plaintext: o.AllowPlaintext}
	if o.TokenFile != "" {
		s.isFile = true
		s.fetch = func(context.Context) (string, error) { return readTokenFile(o.TokenFile) }
	}
	if s.fetch == nil {
		return nil
	}
	return s
}

func readTokenFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, 2*maxTokenBytes))
	return strings.TrimPrefix(string(b), "\ufeff"), err
}

func (s *tokenSource) RequireTransportSecurity() bool { return !s.plaintext }

// GetRequestMetadata returns the authorization header. If there is no token, it fails as if no node were reachable. The
// client then retries, since nothing was sent, and so a consumer survives an outage of the identity provider.
func (s *tokenSource) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	header, renewing, err := s.current()
	for header == "" && renewing != nil {
		select {
		case <-renewing:
			header, renewing, err = s.current()
		case <-ctx.Done():
			renewing = nil
			err = ctx.Err()
		}
	}
	if header == "" {
		refusal := &Error{
			Code:       codes.Unavailable,
			Message:    "there is no token: " + err.Error(),
			Acceptance: sealanev1.Acceptance_NOT_ACCEPTED,
			cause:      err,
		}
		return nil, &unreachableError{code: refusal.Code, text: refusal.Message, err: refusal}
	}
	return map[string]string{"authorization": header}, nil
}

// current starts a renewal if one is due. It returns the header, unless the token has expired.
func (s *tokenSource) current() (header string, renewing chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if s.renewing == nil && !now.Before(s.renewAt) {
		if s.client.inBackground(s.renew) {
			s.renewing = make(chan struct{})
		} else {
			s.failure = errClosed
		}
	}
	// If the local clock is ahead, even a new token looks expired. Send it anyway, and let the node decide.
	if now.Before(s.expires) || s.renewing == nil && s.failure == nil {
		header = s.header
	}
	return header, s.renewing, s.failure
}

func (s *tokenSource) renew() {
	ctx, cancel := context.WithTimeout(s.client.ctx, tokenWithin)
	defer cancel()
	token, err := s.fetch(ctx)
	token = strings.TrimSpace(token)
	now := time.Now().Round(0) // the monotonic clock stands still while a machine sleeps
	var left time.Duration
	if err == nil {
		left, err = lifeLeft(token, now)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.renewing)
	s.renewing = nil
	s.failure = err
	s.renewAt = now.Add(tokenPause)
	if err != nil {
		return
	}
	s.header = "Bearer " + token
	s.expires = now.Add(left)
	if !s.isFile {
		s.renewAt = now.Add(max(left/2, tokenPause))
	}
}

// lifeLeft returns how long a token remains valid. If the local clock is behind, it counts from the time of issue.
func lifeLeft(token string, now time.Time) (time.Duration, error) {
	var claims struct {
		Issued  float64 `json:"iat"`
		Expires float64 `json:"exp"`
	}
	parts := strings.Split(token, ".")
	if len(parts) == 3 && len(token) <= maxTokenBytes && isHeaderValue(token) {
		payload, err := base64.RawURLEncoding.DecodeString(parts[1])
		if err == nil && json.Unmarshal(payload, &claims) == nil && claims.Expires > 0 {
			return time.Unix(int64(claims.Expires), 0).Sub(laterOf(now, time.Unix(int64(claims.Issued), 0))), nil
		}
	}
	return 0, errors.New("the text is not a JSON Web Token of at most 16 KiB with an expiry")
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
