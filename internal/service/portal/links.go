package portal

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/auth"
	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/request"
	"github.com/sealane/sealane/shard/record"
)

const (
	defaultTTL    = time.Hour
	maxTTL        = 24 * time.Hour
	defaultStream = "events"
	maxStreams    = 16
	// maxUserBytes keeps a link's actor within catalog.MaxActorBytes, even with the longest name of an API key.
	maxUserBytes = 100
	// actorPrefix begins a link's actor name in audit records, followed by the name of the link's creator. Package
	// shard uses the prefix to tell a customer's pause from an operator's.
	actorPrefix = record.LinkPrefix
)

// CreatePortalLink makes a link to the caller's namespace.
func (s *Service) CreatePortalLink(
	ctx context.Context, m *sealanev1.CreatePortalLinkRequest,
) (*sealanev1.CreatePortalLinkResponse, error) {
	if access.From(ctx).HidesPayloads() {
		return nil, fmt.Errorf("%w: a portal link shows payloads, and the caller has hide_payloads", access.ErrRole)
	}
	usual, err := s.defaultStreams(ctx)
	if err != nil {
		return nil, err
	}
	ttl, link, err := readLinkRequest(m, usual)
	if err != nil {
		return nil, err
	}
	ring, err := s.inner.Ring(ctx, "a portal link")
	if err != nil {
		return nil, err
	}
	exposed, err := s.checkStreams(ctx, link.Streams)
	if err != nil {
		return nil, err
	}
	caller := access.From(ctx)
	namespace, err := s.namespace(caller.Namespace)
	if err != nil {
		return nil, err
	}
	if namespace.Suspended() {
		return nil, fmt.Errorf("%w: %q", catalog.ErrNamespaceDeleted, caller.Namespace)
	}
	if !namespace.Active() {
		return nil, fmt.Errorf("%w: %q", catalog.ErrNamespaceRevoked, caller.Namespace)
	}
	maker, end := caller.Maker()
	out := &sealanev1.CreatePortalLinkResponse{Warnings: append(s.warnings(caller.Namespace, maker), exposed...)}
	expires := time.Now().Add(ttl + time.Second - 1)
	if !end.IsZero() && end.Before(expires) {
		expires = end
		out.Warnings = append(out.Warnings, "the link ends earlier than asked, with the caller's own credential; "+
			"for a token, lasting_credentials in its rule lifts that limit")
	}
	link.Namespace = caller.Namespace
	link.Creation = creationOf(namespace)
	link.Expires = expires.Unix()
	link.Maker = maker
	if out.Token, err = sealToken(ring, link); err != nil {
		return nil, err
	}
	out.Url = s.pageURL + "#token=" + out.Token
	out.ExpiresAt = &timestamppb.Timestamp{Seconds: link.Expires}
	return out, nil
}

// checkStreams fails unless the streams of a link exist. It warns of those that carry what the portal otherwise hides.
func (s *Service) checkStreams(ctx context.Context, names []string) (warnings []string, err error) {
	for _, name := range names {
		got, err := s.inner.Stream.GetStream(ctx, &sealanev1.GetStreamRequest{Name: name})
		if err != nil {
			return nil, err
		}
		if got.GetStream().GetNotifications() != sealanev1.Notifications_NOTIFICATIONS_UNSPECIFIED {
			warnings = append(warnings, "the stream "+name+" has notifications, so the link can receive the names, "+
				"labels and connection errors of destinations, which the portal otherwise hides; "+
				"with `notifications: cluster`, those of all namespaces")
		}
	}
	return warnings, nil
}

// defaultStreams returns the platform's default streams that exist in the caller's namespace. A namespace lacks the
// default streams that were added after its creation.
func (s *Service) defaultStreams(ctx context.Context) (names []string, err error) {
	s.groups.Control.TryRefresh(ctx)
	platform, err := s.definitions.Platform()
	if err != nil {
		return nil, err
	}
	for _, name := range platform.Settings.GetNamespaceDefaults().GetStreams() {
		n, err := catalog.Streams.Lookup(s.groups.ControlState(), access.From(ctx).Namespace, name)
		if err != nil {
			return nil, err
		}
		if n.Live {
			names = append(names, name)
		}
	}
	return names, nil
}

// readLinkRequest validates a request for a link, and returns the link with the fields that the request determines.
// streams is the default for a request that names no streams.
func readLinkRequest(
	m *sealanev1.CreatePortalLinkRequest, streams []string,
) (ttl time.Duration, link *access.Link, err error) {
	var c request.Checker
	ttl = defaultTTL
	if m.GetTtl() != nil {
		ttl = c.AnyDuration("ttl", m.GetTtl())
		if ttl < time.Second || ttl > maxTTL {
			c.Fail("ttl", "is %s, want 1s to 24h", ttl)
		}
	}
	if n := len(m.GetStreams()); n > maxStreams {
		return 0, nil, apierr.Invalid("streams", "has %d names, the limit is %d", n, maxStreams)
	}
	for i, name := range m.GetStreams() {
		c.Object(fmt.Sprintf("streams[%d]", i), name)
	}
	if len(m.GetStreams()) > 0 {
		streams = m.GetStreams()
	} else if len(streams) == 0 {
		streams = []string{defaultStream}
	}
	page := access.Page{
		Theme:     strings.ToLower(m.GetTheme()),
		ReturnURL: c.Link("return_url", m.GetReturnUrl()),
		RenewURL:  c.Link("renew_url", m.GetRenewUrl()),
	}
	if !slices.Contains([]string{"", "light", "dark"}, page.Theme) {
		c.Fail("theme", "is %q, want light or dark", request.Clipped(m.GetTheme()))
	}
	link = &access.Link{
		Streams: slices.Compact(slices.Sorted(slices.Values(streams))),
		Page:    page,
		User:    readUser(&c, m.GetUser()),
	}
	return ttl, link, c.Err()
}

// readUser validates the user of a link. It refuses the characters with which one actor could be displayed as another.
func readUser(c *request.Checker, user string) string {
	misleads := func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) }
	user = strings.TrimSpace(user)
	if len(user) > maxUserBytes {
		c.Fail("user", "has %d bytes, the limit is %d", len(user), maxUserBytes)
	} else if !utf8.ValidString(user) || strings.ContainsFunc(user, misleads) {
		c.Fail("user", "must be one line of UTF-8 without control characters")
	}
	return user
}

// actorOf returns the name under which a link's calls are recorded. The user is all that follows the second colon, so
// the colons in the name of a token's holder become slashes.
func actorOf(link *access.Link) string {
	maker := strings.ReplaceAll(link.Maker.Name, ":", "/")
	if link.User == "" {
		return actorPrefix + maker
	}
	return actorPrefix + maker + ":" + link.User
}

func (s *Service) warnings(namespace string, maker access.Maker) (warnings []string) {
	if s.security.Callers == nil {
		warnings = append(warnings,
			"authentication is off, so the link confines only those who reach nothing but the path /portal/")
	}
	if s.cfg.APIPlaintext && s.cfg.PortalURL == "" {
		warnings = append(warnings,
			"the link leads to this node without TLS; set portal-url to the address of the proxy")
	}
	if exposure := config.PortalExposure(s.cfg); exposure != "" {
		warnings = append(warnings, exposure)
	}
	if config.Egress(s.cfg).For(namespace).HasRules() {
		warnings = append(warnings,
			"the link can send requests to the private addresses that --allow-destinations grants to this namespace")
	}
	if maker.Roles&access.Admin != 0 && maker.Roles&access.Submitter == 0 {
		warnings = append(warnings, "the link cannot send test events, because the caller lacks the role submitter")
	}
	return warnings
}

// pageURL returns the address of the page. It ends with a slash, because the page calls the API by relative URLs.
func pageURL(configured, httpAddress string, secure bool) string {
	switch {
	case configured != "":
		return strings.TrimRight(configured, "/") + "/"
	case secure:
		return "https://" + httpAddress + Path
	}
	return "http://" + httpAddress + Path
}

func (s *Service) ring() (*secret.Ring, error) {
	ring, err := auth.ClusterKeys(auth.ClusterKeyFile(s.cfg))
	if err != nil {
		return nil, fmt.Errorf("%w: the portal needs a readable --cluster-key file, the same on every node",
			apierr.ErrNoClusterKey)
	}
	return ring, nil
}

// namespace returns a namespace's stored record. The record is empty for a namespace that has none, such as one that
// only the file of principals names.
func (s *Service) namespace(name string) (*catalog.Namespace, error) {
	n, err := s.security.Namespaces.FindNamespace(name)
	return cmp.Or(n, &catalog.Namespace{}), err
}

// creationOf returns a value that changes when a namespace is deleted and created again, or revoked and reopened. A
// portal link carries the value, so old links stop working then, just as the namespace's old API keys do.
func creationOf(n *catalog.Namespace) string {
	return n.CreationID() + "/" + strconv.FormatInt(int64(n.Reopened.At), 36)
}

// Caller authenticates the portal token in an Authorization header. Its bool result is false if the header has no
// portal token. It implements auth.Links.
func (s *Service) Caller(authorization []string) (*access.Caller, bool, error) {
	token := Token(authorization)
	if token == "" {
		return nil, false, nil
	}
	ring, err := s.ring()
	if err != nil {
		return nil, true, access.ErrCredential
	}
	link, err := openToken(ring, token)
	if err != nil {
		return nil, true, err
	}
	link.Maker.Roles, _, err = s.check(link) // a role that the maker has lost no longer shows anything
	if err != nil {
		return nil, true, forCustomer(err)
	}
	who := access.Principal{Name: actorOf(link), Namespace: link.Namespace, Roles: access.Portal}
	return &access.Caller{Principal: who, Link: link}, true, nil
}

// check verifies that a link is still valid, and returns the roles that it may use now and its namespace.
func (s *Service) check(link *access.Link) (access.Roles, *catalog.Namespace, error) {
	if time.Now().Unix() >= link.Expires {
		return 0, nil, s.expired(link)
	}
	roles, err := s.security.Callers.RolesOf(link)
	if err != nil {
		return 0, nil, err
	}
	namespace, err := s.namespace(link.Namespace)
	if err == nil && (!namespace.Active() || creationOf(namespace) != link.Creation) {
		err = access.ErrCredential
	}
	return roles, namespace, err
}

// expired returns the refusal of an expired link, with what its page needs to lead the customer on.
func (s *Service) expired(link *access.Link) error {
	facts := map[string]string{"renew_url": link.Page.RenewURL, "return_url": link.Page.ReturnURL}
	if platform, err := s.definitions.Platform(); err == nil {
		facts["provider"] = platform.Settings.GetPortal().GetName()
	}
	err := apierr.ErrLinkExpired
	for name, value := range facts {
		if value != "" {
			err = apierr.WithMetadata(err, name, value)
		}
	}
	return err
}
