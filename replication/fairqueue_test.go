package replication

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// pushFor queues commands whose tenant is their first letter.
func pushFor(t *testing.T, q *queue, work int, tags ...string) {
	t.Helper()
	for _, tag := range tags {
		it := oneItem(tag, 0)
		it.tenant = uint64(tag[0])
		it.work = work
		noError(t, q.push(Client, it))
	}
}

func nextEntry(q *queue) string {
	f := &entrySlot{}
	q.take(f)
	q.entryAnswered()
	var tags []string
	for _, it := range f.items {
		tags = append(tags, string(it.one))
	}
	return strings.Join(tags, " ")
}

func TestBurstNeitherDelaysNorShutsOutOthers(t *testing.T) {
	q := openQueue()
	for i := range ClientQueueCommands {
		pushFor(t, q, 0, fmt.Sprint("a", i))
	}
	if err := q.push(Client, item{tenant: 'a'}); !errors.Is(err, ErrQueueFull) {
		t.Fatalf("one more of the burst: %v", err)
	}
	pushFor(t, q, 0, "b0", "c0")
	if got := nextEntry(q); !strings.HasPrefix(got, "a0 b0 c0 a1 a2 ") {
		t.Fatalf("the entry has %s", got)
	}
	next := MaxEntryCommands - 2
	for _, f := range takeAll(q) {
		for _, it := range f.items {
			if string(it.one) != fmt.Sprint("a", next) {
				t.Fatalf("%s in place %d", it.one, next)
			}
			next++
		}
	}
	if next != ClientQueueCommands || len(q.class[Client].byTenant) != 0 {
		t.Fatalf("%d commands came, and %d tenants are left", next, len(q.class[Client].byTenant))
	}
}

func TestTenantRestsAfterItsShareOfWork(t *testing.T) {
	q := openQueue()
	pushFor(t, q, tenantWork/2, "a0", "a1", "a2", "a3", "a4")
	first := nextEntry(q)
	pushFor(t, q, tenantWork, "b0")
	if got := first + ", " + nextEntry(q); got != "a0 a1, b0 a2 a3" {
		t.Fatalf("the entries have %s", got)
	}
	if left := q.refuse(ErrNotLeader, false).items; len(left) != 1 {
		t.Fatalf("a refusal answers %d items of the resting tenant, want 1", len(left))
	}
}
