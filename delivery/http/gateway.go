package webhook

import (
	"bytes"
	"slices"
)

// Most gateways answer 502 or 504 when the receiver fails during a request. Envoy and Heroku's router answer 503, which
// otherwise means that the request was not processed, so only the body tells the two cases apart. The Server header
// does not help: a CDN replaces it, and a gateway also sets it on the receiver's own responses.
const (
	envoyReset  = "upstream connect error or disconnect/reset before headers"
	envoyReason = "reset reason: "
	// herokuErrorPage is framed by the response for a timeout (H12) and a closed connection (H13), and equally by the
	// response for an application that is down. Maintenance mode has another page.
	herokuErrorPage = "herokucdn.com/error-pages/application-error.html"
)

// envoyUnprocessed lists the reset reasons by which Envoy says that the receiver did not get or did not accept the
// request. Any other reason, including one of a later Envoy, leaves that open.
var envoyUnprocessed = []string{
	"connection failure", "local connection failure", "remote connection failure", "connection timeout", "overflow",
	"local refused stream reset", "remote refused stream reset",
}

// forwardingGateway names the gateway that wrote the body of a 503, if that gateway may have forwarded the request. It
// returns "" for any other body. Envoy's text is searched anywhere, because Envoy can be set to wrap it in JSON.
func forwardingGateway(body []byte) string {
	if bytes.Contains(body, []byte(herokuErrorPage)) {
		return "Heroku's router"
	}
	_, rest, found := bytes.Cut(body, []byte(envoyReset))
	if !found {
		return ""
	}
	_, reason, _ := bytes.Cut(rest, []byte(envoyReason))
	isReason := func(known string) bool { return bytes.HasPrefix(reason, []byte(known)) }
	if slices.ContainsFunc(envoyUnprocessed, isReason) {
		return ""
	}
	return "Envoy"
}
