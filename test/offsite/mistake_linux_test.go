package offsite

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/outbox"
	"github.com/sealane/sealane/test/support/postgres"
	"github.com/sealane/sealane/test/support/realnode"
	"github.com/sealane/sealane/test/support/testapi"
	"github.com/sealane/sealane/test/support/testreceiver"
	"github.com/sealane/sealane/test/support/testscale"
	"github.com/sealane/sealane/test/support/testwait"
)

// startOutbox returns the URL of a new database with an outbox table, and a connection to it.
func startOutbox(t *testing.T) (string, *pgx.Conn) {
	dir, err := os.MkdirTemp("", "sealane-offsite-") // the server's user cannot enter the test's own directory
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	server := postgres.New(t, dir)
	server.Init(t, "--auth=trust")
	server.Start(t)
	t.Cleanup(server.Crash)
	url := "postgres://app@/postgres?port=5432&host=" + dir
	db, err := pgx.Connect(t.Context(), url)
	must(t, err)
	_, err = db.Exec(t.Context(), outbox.Schema())
	must(t, err)
	return url, db
}

// platform is an application with customers, which changes its cluster through one node.
type platform struct {
	t        *testing.T
	node     *realnode.Node
	client   *client.Client
	db       *pgx.Conn
	receiver *testreceiver.Receiver
}

func (p *platform) use(n *realnode.Node) {
	p.node = n
	p.client = n.Dial(client.Options{RetryFor: testwait.Limit})
}

func (p *platform) call(namespace, call, body string, args ...any) string {
	p.t.Helper()
	method, path, _ := strings.Cut(call, " ")
	out, err := testapi.REST{URL: "http://" + p.node.HTTP, Client: http.DefaultClient}.Call(p.t.Context(), method,
		"/v1/"+path, fmt.Sprintf(body, args...), access.NamespaceHeader, namespace)
	must(p.t, err)
	return out
}

func (p *platform) operate(namespace, parameters string, args ...any) {
	p.t.Helper()
	testapi.New(p.t, p.client.In(namespace)).Operate(parameters, args...)
}

func (p *platform) signUp(name string, endpoints ...string) {
	p.call("default", "POST namespaces", `{"name": %q, "reason": "test", "streams": ["events"]}`, name)
	for _, endpoint := range endpoints {
		p.call(name, "PUT destinations/"+endpoint, `{"profile": "customer", "http": {"url": "%s/%s/%s"},
			"subscribe": {"stream": "events"}}`, p.receiver.URL, name, endpoint)
	}
}

// commit inserts a row, and returns the ID of its event.
func (p *platform) commit(namespace, payload, eventType string, deliverAt time.Time) (eventID string) {
	p.t.Helper()
	must(p.t, pgx.BeginFunc(p.t.Context(), p.db, func(tx pgx.Tx) error {
		_, err := outbox.Insert(p.t.Context(), tx, outbox.Message{
			Namespace: &namespace, Stream: "events", EventType: eventType, Payload: []byte(payload), DeliverAt: deliverAt,
		})
		return err
	}))
	testwait.NoError(p.t, "the row is published", func() error {
		const query = "SELECT published_event_id FROM sealane_outbox WHERE payload = $1"
		return p.db.QueryRow(p.t.Context(), query, []byte(payload)).Scan(&eventID)
	})
	return eventID
}

const reminderDelay = 20 * time.Second

// changeEverything makes each kind of change, to a customer and to others whose names begin with its own.
func (p *platform) changeEverything(name string) {
	p.t.Helper()
	p.signUp(name, "hook", "off", "deleted", "paused")
	for _, other := range []string{"-deleted", "-restored", "-reused"} {
		p.signUp(name+other, "hook")
	}
	p.call(name, "POST destinations/hook:rotateSecret", `{"reason": "it has leaked", "grace": "0s"}`)
	p.call(name, "PATCH destinations/hook", `{"http": {"url": "%s/%s/moved"}}`, p.receiver.URL, name)
	p.call(name, "PATCH destinations/off", `{"switched_off": true}`)
	p.operate(name, `"close_lane": {"destination": "deleted", "delete_destination": true}`)
	p.operate(name, `"pause_lane": {"destination": "paused"}`)
	for _, key := range []string{"kept", "revoked"} {
		var created struct {
			Key struct{ ID string } `json:"api_key"`
		}
		out := p.call(name, "POST apiKeys", `{"name": %q, "roles": ["reader"], "reason": "test"}`, key)
		must(p.t, json.Unmarshal([]byte(out), &created))
		if key == "revoked" {
			p.call(name, "POST apiKeys/"+created.Key.ID+":revoke", `{"reason": "test"}`)
		}
	}
	p.operate("default", `"delete_namespace": {"namespace": "%s-deleted"}`, name)
	p.operate("default", `"delete_namespace": {"namespace": "%s-restored"}`, name)
	p.operate("default", `"restore_namespace": {"namespace": "%s-restored"}`, name)
	p.commit(name+"-reused", name+" former owner", "paid", time.Time{})
	p.awaitArrival(name+" former owner", 1)
	p.operate("default", `"delete_namespace": {"namespace": "%s-reused", "now": true}`, name)
	p.signUp(name+"-reused", "next")
	p.commit(name+"-reused", name+" next owner", "paid", time.Time{})

	p.commit(name, name+" plain", "paid", time.Time{})
	erased := p.commit(name, name+" erased", "paid", time.Time{})
	p.commit(name, name+" withdrawn", "wrong", time.Time{})
	reminder := p.commit(name, name+" cancelled", "reminder", time.Now().Add(reminderDelay))
	p.call(name, "POST messages/"+reminder+":cancel", `{}`)
	for _, payload := range []string{" plain", " erased", " withdrawn", " next owner"} {
		p.awaitArrival(name+payload, 1)
	}
	p.operate(name, `"erase": {"event_ids": [%q]}`, erased)
	p.operate(name, `"cancel_messages": {"all_destinations": true, "include_held": true, "event_type": "wrong"}`)
}

func (p *platform) arrivals(payload string) []testreceiver.Request {
	return p.receiver.Matching(func(r testreceiver.Request) bool { return string(r.Body) == payload })
}

func (p *platform) awaitArrival(payload string, times int) {
	p.t.Helper()
	testwait.Until(p.t, payload+" has arrived", func() bool { return len(p.arrivals(payload)) >= times })
}

// counters are the fields of a definition that say when it was stored, and not what it is.
var counters = regexp.MustCompile(`"(created_at|first_applied_at|version)":\s*("[^"]*"|\d+)`)

// definitions returns the customers, with their keys, their endpoints and which of those are paused.
func (p *platform) definitions() (lines []string) {
	list, err := p.client.Access().ListNamespaces(p.t.Context(), &sealanev1.ListNamespacesRequest{})
	must(p.t, err)
	for _, n := range list.Namespaces {
		lines = append(lines, fmt.Sprint(n.Name, " of ", n.Created.GetAt().AsTime(), ", deleted: ", n.Suspended != nil))
		if n.Suspended != nil {
			continue
		}
		lanes, err := p.client.In(n.Name).Query().ListLanes(p.t.Context(), &sealanev1.ListLanesRequest{})
		must(p.t, err)
		for _, l := range lanes.Lanes {
			if l.Gate == sealanev1.Gate_PAUSED {
				lines = append(lines, fmt.Sprint(n.Name, "/", l.Destination, " is paused"))
			}
		}
		lines = append(lines, p.call(n.Name, "GET apiKeys", ""),
			counters.ReplaceAllString(p.call(n.Name, "GET destinations", ""), ""))
	}
	return lines
}

func TestRestoreToBeforeAMistakeKeepsAllElse(t *testing.T) {
	testscale.Check(t)
	t.Parallel()
	url, db := startOutbox(t)
	s, keys := startStore(t), filepath.Join(t.TempDir(), "cluster.keys")
	s.run("secret", "new-key", keys)
	flags := []string{
		"--backup-to", at("live"), "--cluster-key", keys, "--outbox-database", url, "--outbox-namespace=*",
		"--shards=4",
	}
	nodes := realnode.NewCluster(t, 3, flags...)
	for _, n := range nodes {
		s.attach(n)
	}
	nodes.Start()
	p := &platform{t: t, db: db, receiver: testreceiver.Start(t, nil)}
	p.use(nodes[1])
	api := testapi.New(t, p.client)
	awaitArchive(t, api)
	p.signUp("victim", "hook")
	testwait.Sleep(t.Context(), time.Minute) // a deletion for good waits for two minutes after a backup
	p.changeEverything("early")
	p.awaitArchive()

	api.AwaitEnd(api.Begin("oops", `"delete_namespace": {"namespace": "victim"}`).OperationId)
	p.changeEverything("late")
	p.call("early", "POST destinations/hook:rotateSecret", `{"reason": "again", "grace": "0s"}`)
	remindersDue := time.Now().Add(reminderDelay)
	p.awaitArchive()
	s.inject(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(http.StatusForbidden) })
	p.operate("default", `"restore_namespace": {"namespace": "victim"}`) // which only the expectation has
	want := p.definitions()
	for _, n := range nodes {
		n.Kill()
	}
	s.fault.Store(nil)
	before := map[string]int{}
	for _, r := range p.receiver.Requests() {
		before[string(r.Body)]++
	}

	first := s.attach(realnode.New(t, flags...))
	t.Log(s.run("backup", "restore", at("live"), "--data-dir", first.Dir, "--node-id", first.ID, "--before-operation", "oops"))
	first.Start()
	for _, id := range []string{"n2", "n3"} {
		joining := s.attach(realnode.New(t, flags...))
		joining.ID = id
		joining.Start("--shards=0", "--join", first.Peer)
		p.use(joining)
	}
	s.refused("cluster repeat-changes", nil, "cluster", "resume", "--reason", "test", "--addr", p.node.GRPC)
	t.Log(p.node.CLI("cluster", "repeat-changes", "--reason", "test"))
	t.Log(p.node.CLI("cluster", "changes"))
	testwait.Sleep(t.Context(), time.Until(remindersDue))
	p.node.CLI("cluster", "resume", "--reason", "test", "--wait")

	if got := p.definitions(); !slices.Equal(got, want) {
		t.Errorf("the definitions are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	p.awaitArrival("late plain", 2)
	p.awaitArrival("late next owner", 2)
	p.commit("victim", "the victim's", "paid", time.Time{})
	p.commit("late", "the last", "paid", time.Time{})
	p.awaitArrival("the victim's", 1)
	p.awaitArrival("the last", 1)
	testwait.NoError(t, "every row has ended", func() error {
		const query = "SELECT 1 WHERE NOT EXISTS (SELECT FROM sealane_outbox WHERE published_at IS NULL)"
		return db.QueryRow(t.Context(), query).Scan(new(int))
	})
	for _, r := range p.receiver.Requests() {
		if first := p.arrivals(string(r.Body))[0]; r.ID != first.ID || r.Path != first.Path {
			t.Errorf("%q has reached %s as %s, and %s as %s", r.Body, first.Path, first.ID, r.Path, r.ID)
		}
	}
	for _, name := range []string{"early", "late"} {
		for _, ended := range []string{" erased", " withdrawn", " cancelled", " former owner"} {
			if payload := name + ended; len(p.arrivals(payload)) != before[payload] {
				t.Errorf("%q was sent after the restore", payload)
			}
		}
		if entries := p.node.CLI("stream", "read", "events", "--namespace", name); strings.Contains(entries, name+" erased") ||
			!strings.Contains(entries, name+" plain") {
			t.Errorf("the stream of %s has:\n%s", name, entries)
		}
	}
}

func (p *platform) awaitArchive() {
	testwait.Sleep(p.t.Context(), 2*time.Second) // the nodes tell each other their lag once a second
	testapi.New(p.t, p.client).AwaitStatus("the archive has everything", func(now *sealanev1.Cluster) bool {
		return now.RecoveryPoint.GetContinuous() && now.RecoveryPoint.Age.AsDuration() == 0
	})
}
