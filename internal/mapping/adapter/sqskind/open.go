package sqskind

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/sealane/sealane/internal/base/s3"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/sqs"
	"github.com/sealane/sealane/internal/mapping/adapter"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// Opener returns the function that opens queues. They count against the node's limit on connections to webhooks.
func (Kind) Opener(n adapter.Node) delivery.Opener {
	// AWS_ENDPOINT_URL is not read, because it usually names the S3 server of the backups.
	identity := &s3.Identity{}
	node := sqs.Node{
		Identity:    credentialsOf(n, identity),
		Region:      identity.Region,
		SQSEndpoint: os.Getenv("AWS_ENDPOINT_URL_SQS"),
		STSEndpoint: os.Getenv("AWS_ENDPOINT_URL_STS"),
		TooLarge:    &sync.Map{},
	}
	return func(s delivery.Source) (delivery.Target, error) {
		if _, err := n.Proxy(); err != nil {
			return nil, err
		}
		d, err := decode(s.Spec)
		if err != nil {
			return nil, err
		}
		if len(s.Credentials) > 0 {
			newer, err := decode(s.Credentials)
			if err != nil {
				return nil, err
			}
			d.takeCredentials(newer)
		}
		spec, err := d.spec(s.Namespace)
		if err != nil {
			return nil, err
		}
		spec.Webhook.Egress = n.Egress.For(s.Namespace)
		return sqs.Open(n.HTTP, node, spec)
	}
}

// credentialsOf returns the node's AWS credentials. Their errors go to the log, because they may name the node's
// files, which a customer must not see. An error is logged again only after a success.
func credentialsOf(n adapter.Node, identity *s3.Identity) aws.CredentialsProviderFunc {
	var failing atomic.Bool
	return func(ctx context.Context) (aws.Credentials, error) {
		key, err := identity.Retrieve(ctx)
		if wasFailing := failing.Swap(err != nil); err != nil && !wasFailing && n.Log != nil {
			n.Log.Warn("an SQS destination needs the node's AWS credentials", "error", err)
		}
		return key, err
	}
}

// takeCredentials replaces all credentials with those of a newer version that has the same queue.
func (d *definition) takeCredentials(newer *definition) {
	if newer.Key() != d.Key() {
		return
	}
	d.Region = newer.Region // the region is part of a request's signature
	d.AccessKeyId = newer.AccessKeyId
	d.SecretAccessKey = newer.SecretAccessKey
	d.RoleArn = newer.RoleArn
	d.Signing = newer.Signing
	d.stored.ExternalId = newer.stored.ExternalId
}

// spec converts the definition to the adapter's Spec. It repeats the checks of BindIdentity, so that no other way of
// storing a definition can make a customer act as the node.
func (d *definition) spec(namespace string) (sqs.Spec, error) {
	asNode := d.AccessKeyId == ""
	q, problem := sqs.ParseQueue(d.QueueUrl, d.Region, asNode)
	switch {
	case problem != nil:
		return sqs.Spec{}, fmt.Errorf("%w: %s %s", delivery.ErrSpec, problem.Field, problem.Reason)
	case asNode && d.RoleArn == "" && namespace != catalog.DefaultNamespace:
		return sqs.Spec{}, fmt.Errorf("%w: only the namespace default may send as the node", delivery.ErrSpec)
	case d.RoleArn != "" && d.stored.ExternalId == "":
		return sqs.Spec{}, fmt.Errorf("%w: the role has no external ID", delivery.ErrSpec)
	}
	spec := sqs.Spec{
		Queue:       q,
		Base64:      d.Encoding == base64Encoding,
		AccessKeyID: d.AccessKeyId,
		RoleARN:     d.RoleArn,
		ExternalID:  d.stored.ExternalId,
		Webhook:     d.webhookSpec(namespace),
	}
	if !asNode {
		spec.SecretAccessKey = secretRef(namespace, d.SecretAccessKey)
	}
	return spec, nil
}

// webhookSpec returns the settings that a queue has in common with a webhook.
func (d *definition) webhookSpec(namespace string) webhook.Spec {
	spec := webhook.Spec{
		IDPerMessage: d.WebhookId == sealanev1.WebhookId_message,
		IDPerEvent:   d.WebhookId == sealanev1.WebhookId_event,
	}
	signing := d.Signing.GetStandardWebhooks()
	for _, ref := range []*sealanev1.SecretReference{signing.GetSecret(), signing.GetPreviousSecret()} {
		if ref != nil {
			spec.Secrets = append(spec.Secrets, secretRef(namespace, ref))
		}
	}
	if end := signing.GetPreviousSecretExpiresAt(); end != nil {
		spec.PreviousUntil = end.AsTime()
	}
	return spec
}

func secretRef(namespace string, r *sealanev1.SecretReference) webhook.SecretRef {
	return webhook.SecretRef{Env: r.GetEnv(), File: r.GetFile(), Encrypted: r.GetEncrypted(), Namespace: namespace}
}
