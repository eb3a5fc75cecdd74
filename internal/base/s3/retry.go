package s3

import (
	"context"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/sealane/sealane/internal/algorithm/backoff"
	"github.com/sealane/sealane/internal/base/wait"
)

const (
	// retryFor is how long a request is retried, counted from its first transient failure.
	retryFor = time.Minute
	// briefRetryFor replaces retryFor where waiting is unlikely to help; see Client.retryLimit.
	briefRetryFor = 2 * time.Second
	// The pause between two tries doubles from firstPause to lastPause.
	firstPause = 200 * time.Millisecond
	lastPause  = 10 * time.Second
)

type waitsKey struct{}

// WithWaits returns a context under which requests call report with each failure that they are about to retry. The
// calls are serialized.
func WithWaits(ctx context.Context, report func(error)) context.Context {
	var mu sync.Mutex
	return context.WithValue(ctx, waitsKey{}, func(err error) {
		mu.Lock()
		defer mu.Unlock()
		report(err)
	})
}

// do makes a request, and repeats it while it fails for a transient reason. The SDK's retryer is off, because it
// repeats a single call: it cannot resume the body of a download, or look for an object again before a write.
func (c *Client) do(ctx context.Context, verb string, at Address, request func(*s3.Client) error) error {
	var firstFailure time.Time
	for pause := firstPause; ; pause = backoff.Next(pause, firstPause, lastPause) {
		transient, err := c.try(ctx, at.Bucket, request)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		failure := c.describe(verb, at, err)
		if !transient {
			return failure
		}
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		if time.Since(firstFailure) >= c.retryLimit(err) {
			c.exhausted.Store(true)
			return failure
		}
		if report, ok := ctx.Value(waitsKey{}).(func(error)); ok {
			report(failure)
		}
		if err := wait.Pause(ctx, pause/2+rand.N(pause/2)); err != nil {
			return err
		}
	}
}

// try makes a request once. It returns the cause of a failure, and whether that is worth another try.
func (c *Client) try(ctx context.Context, bucket string, request func(*s3.Client) error) (bool, error) {
	region, err := c.regionOf(ctx, bucket)
	if err != nil {
		return isTransient(cause(err)), cause(err)
	}
	api, err := c.newAPI(bucket, region)
	if err != nil {
		return false, err
	}
	err = cause(request(api))
	refused, isRefusal := err.(*refusal)
	if err == nil || isRefusal && !refused.transient() {
		c.exhausted.Store(false)
	}
	// A server that has not told the bucket's region may name it in a refusal.
	if isRefusal && c.settings.region == "" && refused.Region != "" && refused.Region != region {
		c.regions.Store(bucket, refused.Region)
		return true, err
	}
	return err != nil && isTransient(err), err
}

// retryLimit returns how long to retry after an error. The limit is brief for an endpoint that accepts no connection
// and has never answered, since its address is probably wrong. It is also brief after a request has used up its
// retries, until the server works again, so that an outage does not cost a minute for every object.
func (c *Client) retryLimit(err error) time.Duration {
	network, ok := errors.AsType[*net.OpError](err)
	unreachable := ok && (network.Op == "dial" || network.Op == "proxyconnect")
	if c.exhausted.Load() || unreachable && !c.answered.Load() {
		return briefRetryFor
	}
	return retryFor
}

// errNoResult stands for a success without a result, which the SDK would take for an empty list or a complete upload.
// CompleteMultipartUpload sends its status before it knows the result, so the response can end in between.
var errNoResult = errors.New("the server's response has no result")

// transientCodes are the S3 error codes that are transient whatever their HTTP status.
var transientCodes = []string{
	"RequestTimeout", "IncompleteBody", "OperationAborted", "ConditionalRequestConflict", "InternalError", "SlowDown",
	"ServiceUnavailable", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
}

func (r *refusal) transient() bool {
	return transientStatus(r.status) && r.Code != "NotImplemented" || slices.Contains(transientCodes, r.Code)
}

func transientStatus(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, 499: // nginx's status for a request that it gave up
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported, http.StatusInsufficientStorage:
		return false
	}
	return status >= http.StatusInternalServerError
}

// isTransient reports whether the cause of a failure is worth retrying.
func isTransient(err error) bool {
	switch err := err.(type) {
	case *refusal:
		return err.transient()
	case *credentialsError:
		return transientForCredentials(err.error)
	}
	// Any other failure is transient, unless it shows that the other side is not a working S3 server.
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notXML := errors.AsType[*xml.SyntaxError](err)
	return !untrusted && !notXML && !errors.Is(err, http.ErrSchemeMismatch) && !errors.Is(err, errNotResumed)
}

func transientForCredentials(err error) bool {
	if _, local := errors.AsType[*fs.PathError](err); local {
		return false
	}
	var response interface{ HTTPStatusCode() int }
	if errors.As(err, &response) && transientStatus(response.HTTPStatusCode()) {
		return true
	}
	return retry.IsErrorRetryables(retry.DefaultRetryables).IsErrorRetryable(err) == aws.TrueTernary
}
