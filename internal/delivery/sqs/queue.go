package sqs

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/sealane/sealane/policy"
)

const maxURLBytes = 2048

// firstRegion is enabled in every account of its partition, and so is its STS.
const firstRegion = "us-east-1"

// Queue is a queue's address, checked by ParseQueue.
type Queue struct {
	URL    string
	Region string
	FIFO   bool

	origin        string // the scheme, host and port of URL
	onAWS         bool   // the host of URL is one of AWS's
	account, name string // both empty if the path of URL is not /account/name
	variant              // of the host of URL
}

// variant is the kind of an endpoint of AWS.
type variant struct {
	fips      bool
	dualStack bool // for IPv6 too
}

var (
	// regionName has no character that could end a host name, because a region becomes part of one.
	regionName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}$`)
	awsRegion  = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]{1,12}){1,2}-[0-9]{1,2}$`)
	// defaultRegion matches the regions that are enabled in every account. AWS adds no more of them.
	defaultRegion = regexp.MustCompile(`^(us-(east|west)-[12]|(ca|eu)-central-1|(eu-west|ap-northeast)-[123]|` +
		`ap-southeast-[12]|(eu-north|ap-south|sa-east)-1)$`)
	// sqsHost matches the form of the usual, FIPS, dual-stack, VPC and legacy hosts of SQS. Its groups are the mark of
	// FIPS, the region, a legacy host's region, and the domain.
	sqsHost = regexp.MustCompile(`^(?:(?:[a-z0-9-]+\.)?sqs(-fips)?\.([a-z0-9-]+)(?:\.vpce)?|([a-z0-9-]+)\.queue)` +
		`\.(.+)$`)
	queuePath = regexp.MustCompile(`^/([0-9]{12})/([A-Za-z0-9_-]{1,80}|[A-Za-z0-9_-]{1,75}\.fifo)$`)
)

// ParseQueue checks a queue's URL and region. An empty region is taken from the URL. asNode means that the target has
// no access key and uses the node's identity, in which case the URL must have the form of a queue URL at AWS.
func ParseQueue(text, region string, asNode bool) (Queue, *policy.Problem) {
	problem := func(field, reason string) (Queue, *policy.Problem) {
		return Queue{}, &policy.Problem{Field: field, Reason: reason}
	}
	const example = "such as https://sqs.eu-west-1.amazonaws.com/123456789012/orders"
	if len(text) > maxURLBytes {
		return problem("queue_url", "must have at most 2048 bytes")
	}
	text = strings.TrimRight(text, "/")
	u, err := parseEndpoint(text)
	if err != nil || u.Path == "/" {
		return problem("queue_url", "must be the queue's URL, "+example)
	}
	q := Queue{URL: text, FIFO: strings.HasSuffix(u.Path, ".fifo"), origin: u.Scheme + "://" + u.Host}
	inURL, kind := parseHost(u.Hostname())
	q.onAWS = inURL != ""
	q.variant = kind
	if path := queuePath.FindStringSubmatch(u.Path); path != nil {
		q.account = path[1]
		q.name = path[2]
	}
	q.Region = cmp.Or(strings.ToLower(strings.TrimSpace(region)), inURL)
	switch {
	case strings.HasSuffix(u.Hostname(), "console.aws.amazon.com"), q.name == "" && (asNode || q.onAWS):
		return problem("queue_url", "must end with the account's 12 digits and the queue's name, "+example)
	case q.Region == "":
		return problem("region", "is required, because queue_url names none")
	case !regionName.MatchString(q.Region), asNode && !awsRegion.MatchString(q.Region):
		return problem("region", "must be the name of a region, such as eu-west-1")
	case q.onAWS && q.Region != inURL:
		return problem("region", "is "+q.Region+", but queue_url is in "+inURL)
	}
	return q, nil
}

// parseHost returns the region and the variant of a host of SQS. The region is empty if the host is not at AWS.
func parseHost(host string) (region string, v variant) {
	if host == "queue.amazonaws.com" { // the legacy host of the first region
		return firstRegion, variant{}
	}
	parts := sqsHost.FindStringSubmatch(host)
	if parts == nil {
		return "", variant{}
	}
	region = parts[2] + parts[3]
	for _, dualStack := range []bool{false, true} {
		if parts[4] == domainOf(region, dualStack) {
			return region, variant{fips: parts[1] != "", dualStack: dualStack}
		}
	}
	return "", variant{}
}

// parseEndpoint parses an http or https URL that has nothing but a host and a path. It drops a default port, as the
// signer does, because the signed host must be the one that is sent.
func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil ||
		strings.ContainsAny(text, "?#") || strings.ContainsFunc(text, isNotGraphicASCII) {
		return nil, errors.New("must be an http or https URL without user, query and fragment")
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	u.Host = strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(u.Host), ":"), defaultPort)
	u.Path = cmp.Or(u.Path, "/")
	return u, nil
}

func isNotGraphicASCII(r rune) bool { return r <= ' ' || r > '~' }

// regionalEndpoint returns the URL of SQS in a region. The SDK's client for SQS is not linked, but the hosts of STS
// differ only in the service's name.
func regionalEndpoint(region string, v variant) (string, error) {
	endpoint, err := sts.NewDefaultEndpointResolverV2().ResolveEndpoint(context.Background(),
		sts.EndpointParameters{Region: &region, UseFIPS: &v.fips, UseDualStack: &v.dualStack})
	return "https://" + Kind + strings.TrimPrefix(endpoint.URI.Host, "sts"), err
}

// domainOf returns the domain of a region's hosts, such as amazonaws.com, or "" if no host can have that region.
func domainOf(region string, dualStack bool) string {
	endpoint, _ := regionalEndpoint(region, variant{dualStack: dualStack}) // it has no host after an error
	_, domain, _ := strings.Cut(endpoint, Kind+"."+region+".")
	return domain
}

// samePartition reports whether one AWS identity can act in both regions. Only GovCloud shares its domain with another
// partition.
func samePartition(a, b string) bool {
	const govCloud = "us-gov-"
	return domainOf(a, false) == domainOf(b, false) && strings.HasPrefix(a, govCloud) == strings.HasPrefix(b, govCloud)
}

// arn returns the queue's ARN for the policy of a role. No role reaches beyond its own partition of AWS.
func (q *Queue) arn(role arn.ARN) string {
	return arn.ARN{
		Partition: role.Partition, Service: Kind, Region: q.Region, AccountID: q.account, Resource: q.name,
	}.String()
}
