//go:build linux

package outbox

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

func customerName(i int) string { return fmt.Sprint("c", i) }

// orderOf is an order of a customer.
func orderOf(namespace, key, payload string) outbox.Message {
	m := order(key, payload)
	m.Namespace = &namespace
	return m
}

func (f *fixture) signUp(ctx context.Context, name string) error {
	_, err := f.client.Access().CreateNamespace(ctx,
		&sealanev1.CreateNamespaceRequest{Name: name, Reason: "signed up", Streams: []string{"orders"}})
	return err
}

func (f *fixture) signUpMany(customers int) {
	var g errgroup.Group
	g.SetLimit(32)
	for i := range customers {
		g.Go(func() error { return f.signUp(f.t.Context(), customerName(i)) })
	}
	check(f.t, g.Wait())
}

// alwaysSuspend gives a grace to the deletion of an empty namespace too.
func (f *fixture) alwaysSuspend() { f.put("platform", `{"deletion_grace": "3600s"}`) }

func (f *fixture) restoreCustomer(ctx context.Context, name string) error {
	id := client.NewKey()
	_, err := f.client.Control().CreateOperation(ctx, &sealanev1.CreateOperationRequest{
		OperationId: id, Reason: "came back",
		Parameters: &sealanev1.CreateOperationRequest_RestoreNamespace{
			RestoreNamespace: &sealanev1.RestoreNamespace{Namespace: name},
		},
	})
	return err
}

// ordersOf returns the payloads in a customer's stream.
func (f *fixture) ordersOf(ctx context.Context, name string) (payloads []string, err error) {
	for req := (&sealanev1.ListEntriesRequest{Name: "orders", PageSize: 1000}); ; {
		page, err := f.client.In(name).Streams().ListEntries(ctx, req)
		if len(page.GetEntries()) == 0 {
			return payloads, err
		}
		for _, e := range page.Entries {
			payloads = append(payloads, string(e.Payload))
		}
		req.After = page.NextAfter
	}
}

func (f *fixture) wantOrders(name, want string) {
	f.t.Helper()
	got, err := f.ordersOf(f.t.Context(), name)
	if check(f.t, err); strings.Join(got, " ") != want {
		f.t.Errorf("%s has %q, want %q", name, got, want)
	}
}

// customer is a name that passes from owner to owner. A row's payload is "name owner key number".
type customer struct {
	sync.Mutex // is held by a transaction with a row of the customer, and from a final deletion until the next sign-up
	name       string
	owner      int
	rows       int
	received   [][]string // by owner
}

func (c *customer) nextRow(random *rand.Rand) outbox.Message {
	c.rows++
	key := []string{"", "a", "b"}[random.IntN(3)]
	m := orderOf(c.name, key, fmt.Sprintf("%s %d key=%s %d", c.name, c.owner, key, c.rows))
	if random.IntN(50) == 0 {
		m.Stream, m.Destination, m.ExpireAt = "", "hook", time.Now().Add(-time.Second)
	}
	return m
}

// change suspends a customer, and then restores it or gives its name to another owner.
func (f *fixture) change(ctx context.Context, c *customer, random *rand.Rand) error {
	wait := func() { testwait.Sleep(ctx, time.Duration(random.IntN(3)*random.IntN(200))*time.Millisecond) }
	if _, err := f.client.DeleteNamespace(ctx, c.name, "left"); err != nil {
		return err
	}
	wait()
	if random.IntN(2) == 0 {
		return f.restoreCustomer(ctx, c.name)
	}
	received, err := f.ordersOf(ctx, c.name)
	if err != nil {
		return err
	}
	c.Lock()
	defer c.Unlock()
	c.received = append(c.received, received)
	if _, err = f.client.DeleteNamespaceNow(ctx, c.name, "left for good"); err != nil {
		return err
	}
	c.owner++
	wait()
	return f.signUp(ctx, c.name)
}

// The table begins without namespaces, and is migrated while rows are inserted. Two relays serve all customers, and are
// killed at random. A relay of the last release runs beside them throughout.
func TestManyCustomers(t *testing.T) {
	t.Parallel()
	released := releasedBinary(t)
	f := newFixture(t).startNode()
	f.useReleasedSchema()
	f.pad()
	customers := make([]customer, testscale.Pick(40, 1000))
	for i := range customers {
		customers[i].name = customerName(i)
	}
	f.signUpMany(len(customers))
	f.alwaysSuspend()
	f.startRelayOf(released, f.node.GRPC, "--namespace=*")
	var relays [2]*realnode.Process
	for i := range relays {
		relays[i], _ = f.startRelayProcess(f.node.GRPC, "--namespace=*")
	}

	const changing = 6 // the first customers get half of all rows, and come and go
	seed, ctx := testscale.Seed(t), t.Context()
	var stopped, migrated atomic.Bool
	var g errgroup.Group
	repeat := func(stream int, step func(*rand.Rand) error) {
		random := rand.New(rand.NewPCG(seed, uint64(stream)))
		g.Go(func() (err error) {
			for err == nil && !stopped.Load() {
				err = step(random)
				testwait.Sleep(ctx, 5*time.Millisecond)
			}
			return err
		})
	}
	defer g.Wait()
	defer stopped.Store(true)
	for writer := range 3 {
		repeat(writer, func(random *rand.Rand) error {
			m := order(fmt.Sprint("writer", writer), "of the platform")
			if migrated.Load() && random.IntN(8) > 0 {
				c := &customers[random.IntN([]int{changing, len(customers)}[random.IntN(2)])]
				c.Lock()
				defer c.Unlock()
				m = c.nextRow(random)
			}
			return pgx.BeginFunc(ctx, f.db, func(tx pgx.Tx) error {
				_, err := outbox.Insert(ctx, tx, m)
				return err
			})
		})
	}
	testwait.Until(t, "rows of the old form", func() bool { return f.count("stream = 'orders' AND published_at IS NOT NULL") > 50 })
	contains(t, f.cli(0, "outbox init"), "building the index")
	migrated.Store(true)
	for i := range changing {
		repeat(10+i, func(random *rand.Rand) error {
			testwait.Sleep(ctx, time.Duration(random.IntN(1500))*time.Millisecond)
			return f.change(ctx, &customers[i], random)
		})
	}
	random := rand.New(rand.NewPCG(seed, 99))
	for kills := 0; kills < testscale.Pick(10, 100) || f.count("last_error LIKE 'dropped%'") == 0; kills++ {
		if kills == 500 {
			t.Fatal("no row was dropped")
		}
		testwait.Sleep(ctx, time.Duration(random.IntN(1000))*time.Millisecond)
		i := random.IntN(len(relays))
		check(t, relays[i].Kill())
		relays[i], _ = f.startRelayProcess(f.node.GRPC, "--namespace=*")
	}
	stopped.Store(true)
	check(t, g.Wait())

	f.awaitPublished()
	f.auditCustomers(customers)
	dropped, expired := f.count("last_error LIKE 'dropped%'"), f.count("last_error LIKE 'expired%'")
	contains(t, f.cli(0, "outbox status -o json"), fmt.Sprintf(`"dropped": %d,`, dropped), fmt.Sprintf(`"expired": %d,`, expired))
	t.Logf("%d rows of customers: %d dropped, %d expired, %d tried again", f.count("namespace IS NOT NULL"), dropped, expired,
		f.count("tries > 1"))
	f.exec("DELETE FROM sealane_outbox WHERE namespace IS NOT NULL")
	f.audit() // the platform's own stream has its rows, and no others
}

func (f *fixture) auditCustomers(customers []customer) {
	got := map[string]bool{}
	present := map[string]int{}
	for i := range customers {
		c := &customers[i]
		present[c.name] = c.owner
		received, err := f.ordersOf(f.t.Context(), c.name)
		check(f.t, err)
		for owner, payloads := range append(c.received, received) {
			last := map[string]int{}
			for _, payload := range payloads {
				name, rowsOwner, key, number := parseRow(f.t, payload)
				if name != c.name || rowsOwner != owner || got[payload] || key != "key=" && number < last[key] {
					f.t.Errorf("owner %d of %s got %q after number %d; repeated: %t", owner, c.name, payload, last[key], got[payload])
				}
				got[payload], last[key] = true, number
			}
		}
	}
	var payload, lastError string
	var toStream bool
	rows, _ := f.db.Query(f.t.Context(), `SELECT convert_from(payload, 'UTF8'), coalesce(last_error, ''), stream IS NOT NULL
		FROM sealane_outbox WHERE namespace IS NOT NULL`)
	_, err := pgx.ForEachRow(rows, []any{&payload, &lastError, &toStream}, func() error {
		name, owner, _, _ := parseRow(f.t, payload)
		dropped := strings.HasPrefix(lastError, "dropped") && owner < present[name]
		expired := strings.HasPrefix(lastError, "expired") && !toStream
		if !got[payload] && !dropped && !expired {
			f.t.Errorf("row %q is lost; its last error is %q", payload, lastError)
		}
		return nil
	})
	check(f.t, err)
}

func parseRow(t testing.TB, payload string) (name string, owner int, key string, number int) {
	if _, err := fmt.Sscan(payload, &name, &owner, &key, &number); err != nil {
		t.Fatalf("a customer got %q: %v", payload, err)
	}
	return name, owner, key, number
}

// BenchmarkCustomers reports the processor time that 2,000 rows cost the relay, the node and PostgreSQL together.
func BenchmarkCustomers(b *testing.B) {
	f := newFixture(b).startNode()
	f.signUpMany(1000)
	relay, _ := f.startRelayProcess(f.node.GRPC, "--namespace=*", "--poll-interval=1s", "--claim-timeout=10s")
	for _, key := range []struct{ name, sql string }{{"no keys", "''"}, {"keys", "i"}} {
		for _, customers := range []int{1, 1000} {
			b.Run(fmt.Sprint(key.name, "/customers=", customers), func(b *testing.B) {
				usage := func() [3]time.Duration {
					return [...]time.Duration{relay.Usage(b).CPU, f.node.Usage(b).CPU, f.relayCPU()}
				}
				before := usage()
				for b.Loop() {
					f.exec(`INSERT INTO sealane_outbox (namespace, stream, ordering_key, payload)
						SELECT 'c' || i % $1, 'orders', `+key.sql+`, 'x' FROM generate_series(1, 2000) i`, customers)
					f.awaitPublished()
				}
				total := 0.0
				for i, after := range usage() {
					each := float64((after - before[i]).Milliseconds()) / float64(b.N)
					b.ReportMetric(each, []string{"relay", "node", "postgres"}[i]+"-ms/op")
					total += each
				}
				b.ReportMetric(total, "cpu-ms/op")
			})
		}
	}
}
