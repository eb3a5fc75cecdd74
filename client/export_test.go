package client

// The server imports this package, so tests against a real node are in package client_test. They share these.
var (
	Until    = until
	Refusal  = refusal
	ReasonOf = reasonOf
	Quiet    = quiet
	Succeed  = succeed
)

// Wanted is the node that a request would go to first. It keeps the view fresh, as calls do.
func (c *Client) Wanted(request any) string {
	c.refreshSoon()
	return c.wanted(request)
}
