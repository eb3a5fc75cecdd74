package audit

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/issuer"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// notAudited marks a method that is recorded only when its caller is refused.
const notAudited = ""

// objects maps every API method to the kind of object that it acts on, or to notAudited. TestEveryMethodIsClassified
// keeps it complete.
var objects = map[string]string{
	"AccessService/CreateApiKey":    "api_key",
	"AccessService/CreateNamespace": "namespace",
	"AccessService/DeleteNamespace": "namespace",
	"AccessService/GetNamespace":    notAudited,
	"AccessService/ListApiKeys":     notAudited,
	"AccessService/ListNamespaces":  notAudited,
	"AccessService/RevealSecret":    "destination",
	"AccessService/RevokeApiKey":    "api_key",
	"AccessService/RevokeNamespace": "namespace",
	"AccessService/RotateSecret":    "destination",
	"AccessService/UpdateNamespace": "namespace",

	"ClusterService/Backup":             "cluster",
	"ClusterService/CreateInvitation":   "node",
	"ClusterService/GetCluster":         notAudited,
	"ClusterService/GetDiskUsage":       notAudited,
	"ClusterService/ListInvitations":    notAudited,
	"ClusterService/WithdrawInvitation": "node",

	"ControlService/CreateOperation":   "operation",
	"ControlService/GetOperation":      notAudited,
	"ControlService/ListUndoneChanges": notAudited,
	"ControlService/ListOperations":    notAudited,
	"ControlService/Preflight":         notAudited,
	"ControlService/WatchOperation":    notAudited,

	"DefinitionService/PreviewApply": "dry_run", // audited because it can confirm a guessed secret

	"DeliveryService/Cancel":       "message",
	"DeliveryService/Reschedule":   "message",
	"DeliveryService/Submit":       notAudited,
	"DeliveryService/SubmitBatch":  notAudited,
	"DeliveryService/CheckOutbox":  notAudited,
	"DeliveryService/SubmitStream": notAudited,

	"DestinationService/ApplyDestination":  "destination",
	"DestinationService/DeleteDestination": "destination",
	"DestinationService/GetDestination":    notAudited,
	"DestinationService/ListDestinations":  notAudited,
	"DestinationService/UpdateDestination": "destination",

	"PlatformService/ApplyPlatform":  "platform",
	"PlatformService/DeletePlatform": "platform",
	"PlatformService/FindEvent":      notAudited,
	"PlatformService/GetPlatform":    notAudited,

	"PortalService/CreatePortalLink": "portal_link",
	"PortalService/GetPortal":        notAudited,
	"PortalService/SignTestEvent":    notAudited,

	"QueryService/CountDeadLetters":         notAudited,
	"QueryService/GetCaller":                notAudited,
	"QueryService/GetDeadLetter":            notAudited,
	"QueryService/GetLane":                  notAudited,
	"QueryService/GetMessage":               "message",
	"QueryService/GetOverview":              notAudited,
	"QueryService/ListDeadLetters":          notAudited,
	"QueryService/ListDestinationSummaries": notAudited,
	"QueryService/ListHistories":            notAudited,
	"QueryService/ListLanes":                notAudited,
	"QueryService/ListMessages":             notAudited,
	"QueryService/ListUncertainAttempts":    notAudited,
	"QueryService/SearchNames":              notAudited,
	"QueryService/TraceEvent":               notAudited,
	"QueryService/WaitPosition":             notAudited,
	"QueryService/WatchMessage":             "message",

	"SignInService/FinishSignIn": notAudited,
	"SignInService/ListIssuers":  notAudited,
	"SignInService/RevokeSignIn": notAudited,
	"SignInService/StartSignIn":  notAudited,

	"StreamService/ApplyStream":   "stream",
	"StreamService/DeleteStream":  "stream",
	"StreamService/GetEntry":      "stream",
	"StreamService/GetStream":     notAudited,
	"StreamService/ListEntries":   "stream",
	"StreamService/ListStreams":   notAudited,
	"StreamService/Publish":       notAudited,
	"StreamService/PublishBatch":  notAudited,
	"StreamService/PublishStream": notAudited,

	"SubscriptionService/Ack":                notAudited,
	"SubscriptionService/ApplySubscription":  "subscription",
	"SubscriptionService/Commit":             notAudited,
	"SubscriptionService/Consume":            notAudited,
	"SubscriptionService/DeleteSubscription": "subscription",
	"SubscriptionService/Extend":             notAudited,
	"SubscriptionService/GetSubscription":    notAudited,
	"SubscriptionService/ListProfiles":       notAudited,
	"SubscriptionService/ListSubscriptions":  notAudited,
	"SubscriptionService/Nack":               notAudited,
	"SubscriptionService/Read":               notAudited,
}

// withoutPayload reports whether a request is a read that asks for no payload.
func withoutPayload(request proto.Message) bool {
	switch m := request.(type) {
	case *sealanev1.GetMessageRequest:
		return !m.GetIncludePayload()
	case *sealanev1.WatchMessageRequest:
		return !m.GetIncludePayload()
	case *sealanev1.ListEntriesRequest:
		return m.GetOmitPayload()
	case *sealanev1.BackupRequest:
		return m.GetHoldOnly()
	}
	return false
}

func callName(method string) string { return strings.TrimPrefix(method, "/sealane.v1.") }

// Caller says who makes a call, and from where.
type Caller struct {
	Actor     string `json:"actor,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	// Subject is the claim sub of the caller's token. Unlike an email address, it never passes to another person.
	Subject string `json:"sub,omitempty"`
	// KeyID is the ID of an API key that was not accepted.
	KeyID  string `json:"key_id,omitempty"`
	Source string `json:"source,omitempty"`
	// ForwardedFor is the header X-Forwarded-For, which any caller can set.
	ForwardedFor string `json:"claimed_forwarded_for,omitempty"`
	// Reason is the header Sealane-Reason, with which a caller explains a request that has no field for a reason.
	Reason string `json:"reason,omitempty"`
}

// bounded returns a copy whose texts fit into a line.
func (c Caller) bounded() Caller {
	c.Actor = text(c.Actor) // it may include the user of a portal link, which is free text
	c.Subject = text(c.Subject)
	c.ForwardedFor = lastHops(c.ForwardedFor)
	c.Reason = text(c.Reason)
	return c
}

// Changes says what a call has done to a definition.
type Changes struct {
	Created bool     `json:"created,omitempty"`
	Fields  []string `json:"changed,omitempty"`
	// Version is the definition's version after the call. Log.Call takes it from the response.
	Version uint32 `json:"version,omitempty"`
}

// applyResponse is the response of any call that stores a version of a definition.
type applyResponse interface {
	GetVersion() uint32
	GetUnchanged() bool
}

// mapEntry matches the path of a label, a header or the like. Its first group is the path of the whole map or list.
var mapEntry = regexp.MustCompile(
	`(?s)^(.*?(?:labels|headers|params|extensions|attributes|attribute_values|status_rules|event_types))[.\[].*`)

// bounded returns a copy that fits into an audit line. If there are too many fields, it lists each map's name instead
// of its entries. Truncating the list would let a caller hide a change of http.url behind many headers.
func (c Changes) bounded() Changes {
	out := Changes{Created: c.Created}
	for _, path := range c.Fields {
		if len(c.Fields) > maxChangedFields {
			path = mapEntry.ReplaceAllString(path, "$1")
		}
		if path = text(path); !slices.Contains(out.Fields, path) {
			out.Fields = append(out.Fields, path)
		}
	}
	return out
}

// Covers reports whether calls of a gRPC method may be recorded even if the caller is not refused.
func (l *Log) Covers(method string) bool { return l != nil && objects[callName(method)] != notAudited }

// Refuses reports whether err is an authentication or authorization failure that this log would record.
func (l *Log) Refuses(err error) bool {
	if l == nil || err == nil {
		return false
	}
	code := apierr.StatusOf(err).Code()
	return code == codes.Unauthenticated || code == codes.PermissionDenied
}

// Call records a finished API call if its method is audited or its caller was refused. The request and the response may
// be nil.
func (l *Log) Call(by Caller, method string, request, response proto.Message, made Changes, err error) {
	refused := l.Refuses(err)
	if !refused && (!l.Covers(method) || withoutPayload(request)) {
		return
	}
	r := record{Caller: by.bounded(), Call: callName(method), Changes: made.bounded(), Result: resultOK}
	if refused { // refusals that differ only in their reasons must be summarized as repeats
		r.Reason = ""
	}
	if kind := objects[r.Call]; kind != notAudited && request != nil {
		r.Object = objectOf(kind, request, response)
		r.Request = describe(request)
	}
	if dryRun, ok := response.(*sealanev1.PreviewApplyResponse); ok {
		r.Objects = objectsOf(dryRun)
	}
	if applied, ok := response.(applyResponse); ok {
		r.Version = applied.GetVersion()
	}
	if errors.Is(err, issuer.ErrToken) || errors.Is(err, issuer.ErrRefused) { // these quote no token and no secret
		r.Error = text(err.Error())
	}
	if err != nil { // the text of any other error is left out, since it may quote the request
		st := apierr.StatusOf(err)
		r.Result = cmp.Or(apierr.ReasonOf(st), strings.ToUpper(st.Code().String()))
	}
	l.add(r, refused)
}

// SignedIn records that somebody has signed in with an identity provider.
func (l *Log) SignedIn(by Caller, method string) {
	if l != nil {
		l.add(record{Caller: by.bounded(), Call: callName(method), Result: resultOK}, false)
	}
}

// Handshake records a TLS handshake that failed because the peer's certificate could not be verified, since no call
// follows that could be recorded. It ignores any other result.
func (l *Log) Handshake(conn net.Conn, err error) {
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		l.Event("TLS", "certificate/"+bad.UnverifiedCertificates[0].Subject.CommonName,
			conn.RemoteAddr().String(), bad.Err)
	}
}

// Event records something other than an API call, such as a new member or a reloaded file. With an error, the event is
// a refusal, and is rate-limited like a refused call. The error's text is recorded, so it must contain no secret.
func (l *Log) Event(call, object, source string, err error) {
	if l == nil {
		return
	}
	r := record{Source: source, Call: call, Object: text(object), Result: resultOK}
	if err != nil {
		r.Result = "REFUSED"
		r.Error = text(err.Error())
	}
	l.add(r, err != nil)
}
