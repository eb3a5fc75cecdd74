package sqs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/egress"
	"github.com/sealane/sealane/internal/secrecy/redact"
)

// The error classes of failures to obtain credentials.
const (
	classNoIdentity = "SQS_NODE_IDENTITY"
	classRole       = "SQS_ROLE"
	classOpenRole   = "SQS_ROLE_UNGUARDED"
)

const (
	// sessionSeconds is the longest session that every role allows, also when the node's own identity is a role.
	sessionSeconds = 3600
	// sessionUse is how long a session is used. It is measured on the node's clock, which may differ from AWS's.
	sessionUse = 45 * time.Minute
	// A session whose renewal fails without a refusal is used for renewalPause more, up to the age of sessionLimit.
	renewalPause = 2 * time.Minute
	sessionLimit = 59 * time.Minute
	// identityUse is how long the node's own credentials are used before their provider is asked again. The provider
	// renews them two minutes before they expire.
	identityUse = time.Minute
)

var errOpenRole = errors.New("the role does not demand the external ID")

// session is the credentials that sign a target's requests.
type session struct {
	key     aws.Credentials
	hidden  redact.Patterns
	from    time.Time
	useFor  time.Duration
	refused atomic.Bool
}

// sessions keeps the temporary credentials of one target. Targets share none, so no namespace can get another's.
type sessions struct {
	node    Node
	spec    *Spec
	current atomic.Pointer[session]
	failure atomic.Pointer[delivery.ConnectError] // of the latest renewal that failed
	turn    chan struct{}                         // held during a renewal
}

func newSessions(node Node, spec *Spec) *sessions {
	return &sessions{node: node, spec: spec, turn: make(chan struct{}, 1)}
}

func (all *sessions) usable(now time.Time) bool {
	s := all.current.Load()
	return s != nil && !s.refused.Load() && now.Sub(s.from) < s.useFor
}

// renew obtains a new session. Callers that wait for the same renewal share its result.
func (all *sessions) renew(ctx context.Context, side http.RoundTripper, now time.Time) error {
	earlier := all.failure.Load()
	select {
	case all.turn <- struct{}{}:
		defer func() { <-all.turn }()
	case <-ctx.Done():
		return egress.During("waiting for credentials", classRole, egress.DialError(ctx.Err()))
	}
	if all.usable(now) {
		return nil
	}
	if f := all.failure.Load(); f != earlier && f.Class != egress.ClassCancelled {
		return f
	}
	s, f := all.fetch(ctx, side)
	if f != nil && f.Class != egress.ClassCancelled && all.extend(now) {
		return nil
	}
	if f != nil {
		all.failure.Store(f)
		return f
	}
	s.from = now
	s.hidden.Add(s.key.SecretAccessKey)
	s.hidden.Add(s.key.SessionToken)
	all.current.Store(s)
	return nil
}

// extend keeps a role's session in use while STS is unavailable. It reports whether the session has time left.
func (all *sessions) extend(now time.Time) bool {
	s := all.current.Load()
	if s == nil || all.spec.RoleARN == "" || s.refused.Load() || now.Sub(s.from) >= sessionLimit {
		return false
	}
	useFor := min(now.Sub(s.from)+renewalPause, sessionLimit)
	all.current.Store(&session{key: s.key, hidden: s.hidden, from: s.from, useFor: useFor})
	return true
}

func (all *sessions) fetch(ctx context.Context, side http.RoundTripper) (*session, *delivery.ConnectError) {
	if !all.spec.Queue.onAWS && all.node.SQSEndpoint == "" {
		return nil, egress.Blocked(classNoQueue, "queue_url is not at AWS: give the destination an access key, "+
			"or give the nodes AWS_ENDPOINT_URL_SQS")
	}
	own, err := all.node.Identity.Retrieve(ctx)
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return nil, egress.DialError(ctx.Err())
	case err != nil:
		return nil, egress.Failure(classNoIdentity, "this node has no AWS credentials; its log says why", nil)
	case all.spec.RoleARN == "":
		return &session{key: own, useFor: identityUse}, nil
	}
	region, ofQueue := all.stsRegion(), all.spec.Queue.Region
	key, err := all.assumeGuarded(ctx, all.stsClient(region, own, side))
	// STS denies every role of an account that has not enabled the region. The queue's region is enabled for its owner.
	if isDenied(err) && region != ofQueue && !defaultRegion.MatchString(region) {
		key, err = all.assumeGuarded(ctx, all.stsClient(ofQueue, own, side))
	}
	// STS does not know an identity in a region that the identity's account has not enabled.
	if hasCode(err, "InvalidClientTokenId", "RegionDisabled") && samePartition(ofQueue, firstRegion) {
		key, err = all.assumeGuarded(ctx, all.stsClient(firstRegion, own, side))
	}
	if s := all.current.Load(); s != nil && (isDenied(err) || errors.Is(err, errOpenRole)) {
		s.refused.Store(true) // the role's owner has changed its trust policy, so the session is not extended
	}
	if err != nil {
		return nil, all.roleFailure(err)
	}
	return &session{key: key, useFor: sessionUse}, nil
}

// stsRegion returns the region whose STS is asked first. That is the node's own, because the operator's account may not
// have enabled the customer's. Only some regions have FIPS endpoints, and the region of a FIPS queue is among them.
func (all *sessions) stsRegion() string {
	queue := &all.spec.Queue
	if own := all.node.Region(); awsRegion.MatchString(own) && samePartition(own, queue.Region) && !queue.fips {
		return own
	}
	return queue.Region
}

func (all *sessions) stsClient(region string, own aws.Credentials, side http.RoundTripper) *sts.Client {
	options := sts.Options{
		Region:      region,
		Credentials: credentials.StaticCredentialsProvider{Value: own},
		HTTPClient:  smithyhttp.ClientDoFunc(side.RoundTrip), // follows no redirect
		Retryer:     aws.NopRetryer{},
	}
	if all.node.STSEndpoint != "" {
		options.BaseEndpoint = &all.node.STSEndpoint
		return sts.New(options) // the SDK refuses a variant beside a URL
	}
	if all.spec.Queue.fips {
		options.EndpointOptions.UseFIPSEndpoint = aws.FIPSEndpointStateEnabled
	}
	if all.spec.Queue.dualStack {
		options.EndpointOptions.UseDualStackEndpoint = aws.DualStackEndpointStateEnabled
	}
	return sts.New(options)
}

// assumeGuarded assumes the role, unless it is open to other customers.
func (all *sessions) assumeGuarded(ctx context.Context, client *sts.Client) (aws.Credentials, error) {
	key, err := all.assume(ctx, client, &all.spec.ExternalID)
	if err != nil {
		return aws.Credentials{}, err
	}
	// The node can assume every customer's role, so only the external ID ties a role to its customer. Check that the
	// role refuses both a missing and a wrong ID. Any result other than a clear refusal fails the check.
	for _, other := range []*string{nil, new(neighbourOf(all.spec.ExternalID))} {
		if _, err := all.assume(ctx, client, other); !isDenied(err) {
			return aws.Credentials{}, cmp.Or(err, errOpenRole)
		}
	}
	return key, nil
}

// neighbourOf returns a wrong external ID with the same prefix and length as id. It detects a trust policy that uses a
// wildcard such as sealane-*.
func neighbourOf(id string) string {
	prefix := id[:strings.IndexByte(id, '-')+1]
	return prefix + strings.Repeat("0", len(id)-len(prefix))
}

// sessionPolicy limits a session to sending to one queue. An encrypted queue needs its key too, which the session can
// use only through SQS.
const sessionPolicy = `{"Version":"2012-10-17","Statement":[` +
	`{"Effect":"Allow","Action":"sqs:SendMessage","Resource":%q},` +
	`{"Effect":"Allow","Action":["kms:GenerateDataKey","kms:Decrypt"],"Resource":"*",` +
	`"Condition":{"StringLike":{"kms:ViaService":"sqs.*"}}}]}`

func (all *sessions) assume(ctx context.Context, client *sts.Client, externalID *string) (aws.Credentials, error) {
	role, err := arn.Parse(all.spec.RoleARN)
	if err != nil {
		return aws.Credentials{}, err
	}
	out, err := client.AssumeRole(ctx, &sts.AssumeRoleInput{
		RoleArn:         &all.spec.RoleARN,
		RoleSessionName: new("sealane"),
		ExternalId:      externalID,
		DurationSeconds: new(int32(sessionSeconds)),
		Policy:          new(fmt.Sprintf(sessionPolicy, all.spec.Queue.arn(role))),
	})
	if err != nil {
		return aws.Credentials{}, err
	}
	var key aws.Credentials
	if c := out.Credentials; c != nil {
		key.AccessKeyID = aws.ToString(c.AccessKeyId)
		key.SecretAccessKey = aws.ToString(c.SecretAccessKey)
		key.SessionToken = aws.ToString(c.SessionToken)
	}
	// The ID and the token become parts of headers.
	if !key.HasKeys() || strings.ContainsFunc(key.AccessKeyID+key.SessionToken, isNotGraphicASCII) {
		return aws.Credentials{}, errors.New("no credentials")
	}
	return key, nil
}

func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[smithy.APIError](err)
	return ok && slices.Contains(codes, strings.TrimSuffix(e.ErrorCode(), "Exception"))
}

func isDenied(err error) bool { return hasCode(err, "AccessDenied") }

// roleFailure describes an error of AssumeRole. It quotes no message of STS, which may hold the node's session token.
func (all *sessions) roleFailure(err error) *delivery.ConnectError {
	if f, ok := errors.AsType[*delivery.ConnectError](err); ok {
		return egress.During("assuming the role", classRole, f)
	}
	if errors.Is(err, context.Canceled) {
		return egress.DialError(err)
	}
	if errors.Is(err, errOpenRole) {
		return egress.Blocked(classOpenRole, "the role can be assumed without the external ID; "+
			"its trust policy must demand sts:ExternalId "+all.spec.ExternalID)
	}
	// The tags of the node's own session pass to the role's, where they need a permission and take room.
	if isDenied(err) && strings.Contains(err.Error(), "sts:TagSession") || hasCode(err, "PackedPolicyTooLarge") {
		return egress.Failure(classRole, "STS refused the session tags of the nodes' AWS identity; "+
			"the nodes' operator must disable them in the EKS Pod Identity association", nil)
	}
	if isDenied(err) {
		return egress.Failure(classRole, "STS refused the role: it must exist, and trust the nodes' AWS identity "+
			"with the external ID "+all.spec.ExternalID, nil)
	}
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return egress.Failure(classRole, "STS answered "+delivery.CleanTo(e.ErrorCode(), 64), nil)
	}
	return egress.Failure(classRole, "STS gave no usable answer", nil)
}
