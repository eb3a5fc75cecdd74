package s3

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
)

// leastValidity is how long credentials must still be valid, so that they do not expire before a request arrives.
const leastValidity = 10 * time.Second

// source is a provider of credentials that remembers every secret that it has passed on, so that errors can be
// redacted: a server or a proxy may echo a request in its error.
type source struct {
	name     string
	provider aws.CredentialsProvider // caches, and renews what is about to expire

	mu      sync.Mutex
	secrets []string
}

// credentialsError is a failure to obtain credentials. It may wrap the response of another service than S3.
type credentialsError struct{ error }

func (e *credentialsError) Unwrap() error { return e.error }

// Retrieve implements aws.CredentialsProvider.
func (s *source) Retrieve(ctx context.Context) (aws.Credentials, error) {
	key, err := s.provider.Retrieve(ctx)
	// After a failed renewal, the SDK's cache hides the error and serves the old credentials for a minute or more, even
	// if they have expired. An empty cache asks the source again, and returns its error.
	if cache, ok := s.provider.(*aws.CredentialsCache); ok && key.CanExpire && time.Until(key.Expires) < leastValidity {
		cache.Invalidate()
		key, err = cache.Retrieve(ctx)
	}
	if err == nil && !key.HasKeys() {
		err = errors.New("it returned no key")
	}
	if process, ok := errors.AsType[*processcreds.ProviderError](err); ok && errors.Unwrap(process.Err) != nil {
		err = fmt.Errorf("credential_process: %w", errors.Unwrap(process.Err)) // the wrapper quotes the whole output
	}
	if err != nil {
		s.remember(os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN"))
		for _, variable := range []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"} {
			token, _ := os.ReadFile(os.Getenv(variable)) // a token that cannot be read was not sent
			s.remember(strings.TrimSpace(string(token)))
		}
		return aws.Credentials{}, &credentialsError{fmt.Errorf("get credentials from %s: %w", s.name, err)}
	}
	s.remember(key.SecretAccessKey)
	s.remember(key.SessionToken)
	return key, nil
}

func (s *source) remember(secret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if secret != "" && !slices.Contains(s.secrets, secret) {
		s.secrets = append(s.secrets, secret)
	}
}

func (s *source) redact(text string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, secret := range s.secrets {
		text = strings.ReplaceAll(text, secret, "[redacted]")
	}
	return text
}
