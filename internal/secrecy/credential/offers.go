package credential

// The values of the platform's portal.offers: what a customer may set up beside a URL and headers.
const (
	OfferSQS         = "sqs"
	OfferOAuth2      = "oauth2"
	OfferCertificate = "client_certificate"
	OfferFilters     = "attribute_filters"
)

// Offers lists all of them. A chat service is offered under its name in http.format.
var Offers = []string{OfferSQS, OfferOAuth2, OfferCertificate, OfferFilters, "slack", "teams", "discord"}
