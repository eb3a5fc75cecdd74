package client

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"iter"

	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Access returns the generated client for namespaces, API keys and signing secrets. Its calls are retried on other
// nodes, except that CreateApiKey, RotateSecret and DeleteNamespace are not repeated after a lost response unless the
// request has the hash or ID that makes that safe. Prefer the Client's CreateAPIKey, RotateSecret and DeleteNamespace,
// which add the hash or ID.
func (c *Client) Access() sealanev1.AccessServiceClient {
	return sealanev1.NewAccessServiceClient(&router{c: c})
}

// Platform returns the generated client for the platform definition, which applies to all customers. Its reads are
// retried on other nodes.
func (c *Client) Platform() sealanev1.PlatformServiceClient {
	return sealanev1.NewPlatformServiceClient(&router{c: c})
}

// Definitions returns the generated client for dry runs of the apply calls. Its calls are retried on other nodes.
func (c *Client) Definitions() sealanev1.DefinitionServiceClient {
	return sealanev1.NewDefinitionServiceClient(&router{c: c})
}

// SignIn returns the generated client by which a program gets a person's token, as `sealane login` does.
func (c *Client) SignIn() sealanev1.SignInServiceClient {
	return sealanev1.NewSignInServiceClient(&router{c: c})
}

// Portal returns the generated client for the links to customers' portals. Its calls are retried on other nodes.
func (c *Client) Portal() sealanev1.PortalServiceClient {
	return sealanev1.NewPortalServiceClient(&router{c: c})
}

// CreateAPIKey generates an API key locally and sends only its hash, so that a lost response does not lose the key. The
// returned response contains the key. If the request already has an ID or a hash, it is sent unchanged.
func (c *Client) CreateAPIKey(
	ctx context.Context, req *sealanev1.CreateApiKeyRequest,
) (*sealanev1.CreateApiKeyResponse, error) {
	if req.GetId() != "" || req.GetSha256() != "" {
		return c.Access().CreateApiKey(ctx, req)
	}
	const idBytes, secretBytes = 5, 32
	var b [idBytes + secretBytes]byte
	rand.Read(b[:]) // never fails
	key := fmt.Sprintf("slk_%x_%x", b[:idBytes], b[idBytes:])
	hashed := &sealanev1.CreateApiKeyRequest{
		Id:     fmt.Sprintf("%x", b[:idBytes]),
		Sha256: fmt.Sprintf("%x", sha256.Sum256([]byte(key))),
	}
	proto.Merge(hashed, req)
	resp, err := c.Access().CreateApiKey(ctx, hashed)
	if err == nil {
		resp.Key = key
	}
	return resp, err
}

// RotateSecret replaces the signing secret of a webhook. It adds a request id if there is none, so that retries rotate
// once and still return the generated secret.
func (c *Client) RotateSecret(
	ctx context.Context, req *sealanev1.RotateSecretRequest,
) (*sealanev1.RotateSecretResponse, error) {
	withID := &sealanev1.RotateSecretRequest{RequestId: NewKey()}
	proto.Merge(withID, req)
	return c.Access().RotateSecret(ctx, withID)
}

// Namespaces iterates over all namespaces. It stops at the first error.
func (c *Client) Namespaces(ctx context.Context) iter.Seq2[*sealanev1.Namespace, error] {
	return c.NamespacesWith(ctx)
}

// NamespacesWith iterates over the namespaces that have all of the labels. A label is written key=value, or just key to
// match any value.
func (c *Client) NamespacesWith(ctx context.Context, labels ...string) iter.Seq2[*sealanev1.Namespace, error] {
	req := &sealanev1.ListNamespacesRequest{Label: labels}
	return pages(req, func(req *sealanev1.ListNamespacesRequest) ([]*sealanev1.Namespace, string, error) {
		resp, err := c.Access().ListNamespaces(ctx, req)
		req.PageToken = resp.GetNextPageToken()
		return resp.GetNamespaces(), req.PageToken, err
	})
}

// DeleteNamespace suspends a namespace for the platform's deletion_grace, by default 7 days, and waits until it sends
// nothing. The operation restore_namespace brings it back. Without a grace, the call acts like DeleteNamespaceNow.
func (c *Client) DeleteNamespace(ctx context.Context, name, reason string) (*sealanev1.Operation, error) {
	return c.deleteNamespace(ctx, &sealanev1.DeleteNamespaceRequest{Name: name, Reason: reason})
}

// DeleteNamespaceNow deletes a namespace for good with all of its data, and waits until its name is free. If the
// context ends first the deletion goes on, and a call with the same name waits for it again. The operation is nil if
// none was registered.
func (c *Client) DeleteNamespaceNow(ctx context.Context, name, reason string) (*sealanev1.Operation, error) {
	return c.deleteNamespace(ctx, &sealanev1.DeleteNamespaceRequest{Name: name, Reason: reason, Now: true})
}

func (c *Client) deleteNamespace(
	ctx context.Context, req *sealanev1.DeleteNamespaceRequest,
) (*sealanev1.Operation, error) {
	c = c.client(scope{}) // a client scoped to the deleted namespace could not watch the operation
	req.OperationId = NewKey()
	resp, err := c.Access().DeleteNamespace(ctx, req)
	if err != nil {
		return nil, err
	}
	op := resp.GetOperation()
	for now, err := range c.WatchOperation(ctx, op.GetOperationId()) {
		if err != nil {
			return op, err
		}
		op = now
	}
	if op.GetState() != sealanev1.OperationState_COMPLETED {
		return op, fmt.Errorf("client: the deletion of namespace %q ended as %s: %s", req.Name, op.GetState(),
			op.GetError().GetMessage())
	}
	return op, nil
}

// APIKeys iterates over the API keys of a namespace; "" means the caller's. It stops at the first error.
func (c *Client) APIKeys(ctx context.Context, namespace string) iter.Seq2[*sealanev1.ApiKey, error] {
	req := &sealanev1.ListApiKeysRequest{Namespace: namespace}
	return pages(req, func(req *sealanev1.ListApiKeysRequest) ([]*sealanev1.ApiKey, string, error) {
		resp, err := c.Access().ListApiKeys(ctx, req)
		req.PageToken = resp.GetNextPageToken()
		return resp.GetApiKeys(), req.PageToken, err
	})
}
