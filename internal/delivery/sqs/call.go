package sqs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/endpoint"
	"github.com/sealane/sealane/internal/delivery/exportbody"

	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// Ready implements webhook.API.
func (a *api) Ready(now time.Time) bool { return a.sessions == nil || a.sessions.usable(now) }

// Prepare implements webhook.API.
func (a *api) Prepare(ctx context.Context, side http.RoundTripper, now time.Time) error {
	if a.Ready(now) {
		return nil
	}
	return a.sessions.renew(ctx, side, now)
}

// Call implements webhook.API.
func (a *api) Call(from *webhook.APIMessage) (*webhook.APICall, *delivery.Outcome) {
	id := endpoint.ID(from.MessageID, from.Generation)
	_, tooLarge := a.tooLarge.Load(id)
	m, refused := newMessage(&a.spec, from, tooLarge)
	if refused != nil {
		return nil, refused
	}
	s := &session{key: aws.Credentials{AccessKeyID: a.spec.AccessKeyID, SecretAccessKey: from.Secret}}
	if a.sessions != nil {
		s = a.sessions.current.Load() // a connection is reserved only after there has been a session
	}
	body := m.encode()
	headers, err := a.sign(body, s.key, from.Now)
	if err != nil {
		return nil, unsent(ruleUnsigned, classCredentials, "the request could not be signed")
	}
	// A FIFO queue that drops a duplicate may answer with the digest of the first copy's attributes, which have another
	// timestamp.
	mayBeDropped := a.spec.Queue.FIFO && from.Attempt > 1
	return &webhook.APICall{
		Headers: headers,
		Body:    body,
		Hidden:  s.hidden,
		Classify: func(status int, h http.Header, body []byte) delivery.Outcome {
			if status/100 == 2 {
				a.tooLarge.Delete(id)
				return classifySuccess(status, body, m, mayBeDropped)
			}
			out := classifyError(status, h, body)
			if out.Evidence.ErrorClass == classTooLarge && exportbody.IsExport(from.MessageID) {
				a.tooLarge.Store(id, true)
			}
			// SQS refuses an expired or revoked session with one of these two classes, so mark the session for renewal.
			if class := out.Evidence.ErrorClass; class == classCredentials || class == classDenied {
				s.refused.Store(true)
			}
			return out
		},
	}, nil
}

func (m *message) encode() []byte {
	b := bytes.NewBuffer(make([]byte, 0, len(m.Body)+len(m.Body)/4+1024))
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	_ = e.Encode(m) // it has only strings, and a buffer takes everything
	return b.Bytes()
}

// sign returns the headers of a SendMessage request, with its Signature Version 4.
func (a *api) sign(body []byte, key aws.Credentials, now time.Time) ([]webhook.Header, error) {
	r := &http.Request{
		Method:        http.MethodPost,
		URL:           new(*a.url), // the signer writes to it
		Host:          a.url.Host,
		ContentLength: int64(len(body)),
		Header: http.Header{
			"Content-Type": {"application/x-amz-json-1.0"},
			"X-Amz-Target": {"AmazonSQS.SendMessage"},
		},
	}
	sum := sha256.Sum256(body)
	err := a.signer.SignHTTP(context.Background(), key, r, hex.EncodeToString(sum[:]), Kind, a.spec.Queue.Region, now)
	headers := make([]webhook.Header, 0, len(r.Header)+1)
	headers = append(headers, webhook.Header{Name: "User-Agent", Value: delivery.UserAgent})
	for name, values := range r.Header {
		headers = append(headers, webhook.Header{Name: name, Value: values[0]})
	}
	return headers, err
}
