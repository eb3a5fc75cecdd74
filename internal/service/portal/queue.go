package portal

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/sqskind"
	"github.com/sealane/sealane/internal/secrecy/credential"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// externalID returns the external ID that the customer's AWS role must require, or "" if the link cannot set a role. A
// link of the default namespace cannot set one, because the operator's own roles trust that namespace's ID.
func (c *call) externalID(platform *sealanev1.Platform) string {
	portal := platform.GetPortal()
	offered := slices.Contains(portal.GetOffers(), credential.OfferSQS) && portal.GetAwsPrincipal() != ""
	if !offered || c.link.Namespace == catalog.DefaultNamespace {
		return ""
	}
	return sqskind.ExternalID(c.tenant)
}

// hasOwnQueueAccess reports whether the customer has set the access key or the role of a queue. If not, the queue has
// the platform's, or the node's own identity.
func hasOwnQueueAccess(d *sealanev1.Destination) bool {
	queue := d.GetSqs()
	return credential.IsCustomers(d, queue.GetSecretAccessKey()) || credential.IsMarked(d, queue.GetRoleArn())
}

// queue returns the settable fields of a queue as they are to be stored.
func (d *draft) queue(want *sealanev1.SqsTarget) (out *sealanev1.SqsTarget, err error) {
	if want == nil {
		return nil, apierr.Invalid("sqs", "is required")
	}
	if d.locked {
		return d.lockedQueue(want)
	}
	stored := d.current.GetSqs()
	out = proto.CloneOf(want)
	out.RoleArn = strings.TrimSpace(want.RoleArn)
	err = d.needOffer(credential.OfferSQS, "sqs", stored != nil)
	if err := cmp.Or(err, d.checkPublic("sqs.queue_url", want.QueueUrl, stored.GetQueueUrl())); err != nil {
		return nil, err
	}
	switch {
	case out.RoleArn != "" && out.RoleArn != stored.GetRoleArn() && d.externalID(d.platform) == "":
		return nil, forbidden("sqs.role_arn", "cannot be set with this link; use an access key")
	case out.RoleArn != "":
		d.markOwn(out.RoleArn)
		if want.SecretAccessKey != nil || want.AccessKeyId != "" {
			return nil, apierr.Invalid("sqs.role_arn", "cannot be used with an access key")
		}
		return out, nil
	case strings.TrimSpace(want.AccessKeyId) == "": // the node would send under its own identity
		return nil, apierr.Invalid("sqs.access_key_id", "is required")
	}
	kept := stored.GetSecretAccessKey()
	if strings.TrimSpace(want.AccessKeyId) != stored.GetAccessKeyId() {
		kept = nil // another key has another secret
	}
	out.SecretAccessKey, err = d.ownSecret("sqs.secret_access_key", want.SecretAccessKey, kept)
	return out, err
}

// lockedQueue is queue for an endpoint with the platform's credentials, of which only the encoding can change.
func (d *draft) lockedQueue(want *sealanev1.SqsTarget) (*sealanev1.SqsTarget, error) {
	out := proto.CloneOf(d.current.GetSqs())
	switch {
	case want.QueueUrl != out.QueueUrl:
		return nil, forbidden("sqs.queue_url", lockedField)
	case want.Region != "" && want.Region != out.Region:
		return nil, forbidden("sqs.region", lockedField)
	case want.RoleArn != "":
		return nil, forbidden("sqs.role_arn", lockedField)
	case want.AccessKeyId != "" || want.SecretAccessKey != nil:
		return nil, forbidden("sqs.access_key_id", lockedField)
	}
	out.Encoding = want.Encoding
	return out, nil
}
