package whole

import (
	"context"
	"fmt"
	"sync"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// In a run with customers the volumes are so small that a copy of each payload for each endpoint would not fit. The
// customers publish, some of their receivers are down while the entries age out, and their operators shorten retentions,
// purge, erase and delete. No removal may cost space, the payloads that are promised must stay, and in the end the space
// must return. customer.go has what a customer does, and customer_audit.go what it checks.

const (
	// emptyVolume is the most that a node without payloads may use. Its write-ahead logs are reused and never shrink.
	// While the disk is not low, the log and the state may also each keep 4 MiB of garbage, which is not worth a pass.
	emptyVolume = 12 << 20
	// returnWithin is how long space may take to return, to a namespace and then to the volumes.
	returnWithin = 3 * time.Minute
)

// spacePlan returns the plan of a run with customers. A node keeps 96 MiB of its volume in reserve, so the smallest of
// these volumes become low under the load. Large payloads cost processor time, so only some runs have a customer whose
// copies would use up that reserve too.
func spacePlan(seed uint64) plan {
	d := newDice(seed, 0x5bace)
	p := plan{nodes: 3, shards: 1, lasts: 45 * time.Second, volumeBytes: oneOf[int64](d, 112, 120, 128) << 20}
	for range 3 {
		p.quotas = append(p.quotas, oneOf(d, 1, 2, 3)<<20)
	}
	if seed%4 == 1 {
		p.volumeBytes = 136 << 20
		p.quotas[0] = 12 << 20
	}
	if seed%2 == 0 {
		p.faults = mild
	}
	return p
}

// spaceReport says what a run with customers has reached.
type spaceReport struct {
	publishedBytes int
	payloadsRead   int
	peakUse        int64 // of the fullest volume
	finalUse       int64
	returned       time.Duration // from the first of the last removals until then
}

func (s spaceReport) String() string {
	return fmt.Sprintf("published %d KiB, read %d payloads, the fullest volume used %d KiB and %d KiB after %s",
		s.publishedBytes>>10, s.payloadsRead, s.peakUse>>10, s.finalUse>>10, s.returned.Round(time.Second))
}

func (r *Run) performCustomers() {
	customers := make([]*customer, len(r.plan.quotas))
	for i := range customers {
		customers[i] = newCustomer(r, i)
	}
	sideBySide := func(work func(*customer)) {
		var all sync.WaitGroup
		for _, c := range customers {
			all.Go(func() { work(c) })
		}
		all.Wait()
	}
	sideBySide((*customer).signUp)
	r.receivers.setBroken(true)
	var faults sync.WaitGroup
	faults.Go(r.injectFaults)
	sideBySide((*customer).work)
	faults.Wait()
	r.heal()
	if r.bad() || !r.cluster.awaitOpen(openWithin) {
		return
	}
	sideBySide((*customer).checkPayloads)
	r.receivers.setBroken(false)
	sideBySide((*customer).awaitDeliveries)
	sideBySide((*customer).checkUsage)
	began := time.Now()
	sideBySide((*customer).leave)
	r.awaitSpace()
	r.space.returned = time.Since(began)
	customers[0].reuseName()
	r.compareDigests()
	for _, c := range customers {
		r.space.publishedBytes += c.publishedBytes
		r.space.payloadsRead += c.payloadsRead
	}
	if !r.bad() && r.space.payloadsRead == 0 {
		r.problem("no payload was left to check")
	}
}

// awaitSpace waits until the volumes are as good as empty, and the nodes know it.
func (r *Run) awaitSpace() {
	r.awaitWithin("the space returns to the volumes", returnWithin, time.Second, func(ctx context.Context) error {
		r.space.finalUse = 0
		for _, id := range r.cluster.all() {
			usage := r.cluster.usageOf(id)
			r.space.peakUse = max(r.space.peakUse, usage.Peak)
			r.space.finalUse = max(r.space.finalUse, usage.Used)
		}
		if r.space.finalUse > emptyVolume {
			return fmt.Errorf("a node uses %d KiB, want at most %d", r.space.finalUse>>10, emptyVolume>>10)
		}
		status, err := r.load.client.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
		for _, n := range status.GetCluster().GetNodes() {
			if n.GetDisk().GetLevel() != sealanev1.DiskLevel_OK {
				return fmt.Errorf("the disk of %s is %v", n.GetId(), n.GetDisk())
			}
		}
		return err
	})
}
