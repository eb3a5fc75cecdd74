package portal

import (
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/sealane/sealane/internal/base/apierr"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

const (
	// defaultMaxEndpoints applies to a namespace without a quota of destinations.
	defaultMaxEndpoints = 20
	// maxRecoverRate is the default rate of a recover operation in messages per second. A link cannot raise it.
	maxRecoverRate = 100
	// workingRecovers is how many recovers of one namespace the coordinator runs at once.
	workingRecovers = 16
)

// allowance bounds how often per minute the links of one namespace may perform an action on one node. Without it, a
// customer could make the cluster flood any URL.
type allowance struct {
	what string
	most int
}

var (
	tests    = allowance{what: "test events", most: 30}
	resends  = allowance{what: "resends", most: 60}
	recovers = allowance{what: "recovers", most: 30}
)

type allowanceKey struct {
	allowance
	namespace string // see tenantID
}

// limits holds this node's in-memory state for enforcing the limits on portal links.
type limits struct {
	creating [64]sync.Mutex

	mu     sync.Mutex
	minute time.Time
	taken  map[allowanceKey]int // how often each action was performed in the current minute
}

// lock serializes the creation of a namespace's endpoints on this node, so that no endpoint is added between counting
// the endpoints and creating one.
func (l *limits) lock(namespace string) (unlock func()) {
	mu := &l.creating[crc32.ChecksumIEEE([]byte(namespace))%uint32(len(l.creating))]
	mu.Lock()
	return mu.Unlock
}

// tenantID stands for the link's namespace in the limits. A later namespace with the same name has another ID, and so
// is not charged for what this one has used.
func (c *call) tenantID() string { return c.link.Namespace + "/" + c.tenant.CreationID() }

func (c *call) take(a allowance) error {
	return c.limits.take(allowanceKey{a, c.tenantID()}, time.Now())
}

func (l *limits) take(key allowanceKey, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.minute) >= time.Minute {
		l.minute = now
		l.taken = map[allowanceKey]int{}
	}
	if l.taken[key] >= key.most {
		return fmt.Errorf("%w: %d %s a minute", apierr.ErrPortalLimit, key.most, key.what)
	}
	l.taken[key]++
	return nil
}

// recoverRate returns the rate for a link's recover operation: the namespace's message quota, divided among the
// recovers that may run at once, and at most maxRecoverRate. 0 selects the default rate.
func (c *call) recoverRate() uint32 {
	quota := c.tenant.Quota.MessagesPerSecond
	if !quota.Set {
		return 0
	}
	return uint32(min(max(quota.Max/workingRecovers, 1), maxRecoverRate))
}

func (c *call) maxEndpoints() uint32 {
	if quota := c.tenant.Quota.Destinations; quota.Set {
		return uint32(quota.Max)
	}
	return defaultMaxEndpoints
}

// checkEndpointLimit enforces defaultMaxEndpoints in a namespace without a quota of destinations; where there is such a
// quota, the control group enforces it. It counts the endpoints of all streams, so that a link to another stream does
// not allow more. The endpoint to add is left out, since a repeated request finds it there.
func (c *call) checkEndpointLimit(name string) error {
	if c.tenant.Quota.Destinations.Set {
		return nil
	}
	isOther := func(d *sealanev1.Destination) bool { return isEndpoint(d) && d.GetName() != name }
	endpoints, err := c.find("", defaultMaxEndpoints, isOther)
	if err == nil && len(endpoints) == defaultMaxEndpoints {
		err = fmt.Errorf("%w: %d endpoints; delete one first", apierr.ErrPortalLimit, defaultMaxEndpoints)
	}
	return err
}
