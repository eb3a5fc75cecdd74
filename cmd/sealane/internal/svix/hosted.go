package svix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// This file finds the features of hosted Svix that an import does not copy. Their routes are missing on a self-hosted
// server, and may be refused for a plan or a token.

// connectionSetting is a setting without which an endpoint's receiver cannot be reached.
type connectionSetting struct {
	route string // below the endpoint's path in Svix
	title string
	field string // in a destination
	isSet func(*sealanev1.HttpTarget) bool
}

var connectionSettings = []connectionSetting{
	{"oauth", "OAuth", "http.oauth2", func(h *sealanev1.HttpTarget) bool { return h.GetOauth2() != nil }},
	{"mtls", "mTLS", "http.tls.client_cert", func(h *sealanev1.HttpTarget) bool {
		return h.GetTls().GetClientCert() != nil
	}},
	{"ca", "its own CA", "http.tls.ca", func(h *sealanev1.HttpTarget) bool { return h.GetTls().GetCa() != nil }},
}

// tolerate classifies the error of an optional route. A missing route or setting is not an error. Any other response
// from Svix is returned as hidden, which the import reports before it continues. All other errors are fatal.
func tolerate(err error) (hidden, fatal error) {
	r, refused := errors.AsType[*refusal](err)
	switch {
	case isGone(err), refused && (r.status == http.StatusNotImplemented || r.status == http.StatusNoContent):
		return nil, nil
	case refused, errors.Is(err, errNotSvix):
		return err, nil
	}
	return nil, err
}

// readSettings finds the connection settings of the endpoint at a path.
func (a *account) readSettings(ctx context.Context, path string, parts *endpointParts) error {
	for _, setting := range connectionSettings {
		var answer map[string]any
		hidden, err := tolerate(a.get(ctx, path+"/"+setting.route, nil, &answer))
		switch {
		case err != nil:
			return err
		case hidden != nil:
			parts.unknown.add("it may use %s, which is not moved: %v", setting.title, hidden)
		case isConfigured(answer):
			parts.settings = append(parts.settings, setting)
		}
	}
	return nil
}

// isConfigured reads the answer for a connection setting. Newer servers say whether it is enabled. Older ones return
// the setting itself, which for mTLS has only an optional serverCaCert.
func isConfigured(answer map[string]any) bool {
	if enabled, stated := answer["enabled"].(bool); stated {
		return enabled
	}
	for name, value := range answer {
		if name == "serverCaCert" || value != nil && value != "" && value != false {
			return true
		}
	}
	return false
}

// checkSettings fails if an endpoint has connection settings that its destination would lack. kept is the destination
// that the import leaves alone, or nil.
func checkSettings(settings []connectionSetting, kept *sealanev1.Destination) error {
	var titles, fields []string
	for _, setting := range settings {
		if !setting.isSet(kept.GetHttp()) {
			titles = append(titles, setting.title)
			fields = append(fields, setting.field)
		}
	}
	if len(titles) == 0 {
		return nil
	}
	return fmt.Errorf("it uses %s, which the import does not copy; apply it by hand, with %s",
		strings.Join(titles, " and "), strings.Join(fields, " and "))
}

// otherDestination is a receiver that Svix does not list among the endpoints, such as a FIFO endpoint or a queue.
type otherDestination struct {
	ID   string `json:"id"`
	UID  string `json:"uid"`
	Type string `json:"type"`
}

// reportOtherDestinations lists an application's other destinations as not moved.
func (c *customer) reportOtherDestinations(ctx context.Context) error {
	for d, err := range list[otherDestination](ctx, c.from, applicationPath(c.app.ID)+"/destination", url.Values{}) {
		if err != nil {
			hidden, fatal := tolerate(err)
			if hidden != nil {
				c.report.note(c.app.title(),
					"it may have FIFO or other endpoints, which are not moved: "+hidden.Error())
			}
			return fatal
		}
		c.report.fail(endpoints, c.endpointTitle(cmp.Or(d.UID, d.ID)),
			fmt.Errorf("its type is %.80q, and the import copies only plain webhook endpoints", d.Type))
	}
	return nil
}
