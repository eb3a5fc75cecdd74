package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/management/backup"
	"github.com/sealane/sealane/internal/program/offline"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/server"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testscale"
)

// keyed is a cluster whose nodes each have a key file of its own that has the key old.
type keyed struct {
	*streamer
	cluster   *trio
	receiver  *receiver
	all       []string // the nodes
	dir       string
	old, next string // lines of a key file
}

func idOfKey(line string) string { return strings.Split(line, "_")[1] }

func startKeyed(t *testnode.T, size int) *keyed {
	k := &keyed{
		cluster:  &trio{t.NewCluster(size, testnode.Persistent).Crashable(), t},
		receiver: newReceiver(t), dir: t.TempDir(), old: secret.NewKey(), next: secret.NewKey(),
	}
	k.all = slices.Sorted(maps.Keys(k.cluster.Machines))
	k.give(k.old, k.all...)
	for id, m := range k.cluster.Machines {
		m.Config.ClusterKey = filepath.Join(k.dir, id)
		m.Config.Shards = uint32(size)
	}
	k.cluster.StartAll()
	k.use(k.all...)
	return k
}

func (k *keyed) use(ids ...string) { k.streamer = k.cluster.through(ids...) }

// give replaces the key files of some nodes, and waits until all nodes know of that.
func (k *keyed) give(keys string, ids ...string) {
	for _, id := range ids {
		k.cluster.t.Must(replaceFile(filepath.Join(k.dir, id), keys))
	}
	time.Sleep(3 * time.Second)
}

func replaceFile(path, text string) error {
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// hook is a definition with a secret header, at a path of the receiver.
func (k *keyed) hook(path, ref string) string {
	return fmt.Sprintf(`{"http": {"url": "%s%s", "secret_headers": {"X-Key": %s}}}`, k.receiver.URL, path, ref)
}

func (k *keyed) encrypted(key, value string) string {
	ring, err := secret.Parse([]byte(key))
	k.must(err)
	text, err := ring.Seal("default", value)
	k.must(err)
	return fmt.Sprintf(`{"encrypted": %q}`, text)
}

func (k *keyed) keyOf(name string) string {
	return secret.KeyOf(k.getDestination(name).GetHttp().GetSecretHeaders()["X-Key"].GetEncrypted())
}

func (k *keyed) submit(name, payload string) {
	rest(k.streamer, &sealanev1.SubmitResponse{}, "POST destinations/"+name+"/messages", payload, "Idempotency-Key", payload)
}

// arrives waits for a payload, and checks its secret header. It must not take as long as a blocked lane waits.
func (k *keyed) arrives(payload, value string) {
	k.t.Helper()
	for range 20 {
		for _, r := range k.receiver.requests() {
			if string(r.body) == payload {
				k.equal("the header of "+payload, r.header.Get("X-Key"), value)
				return
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	k.t.Fatalf("%s has not arrived: %s", payload, k.text("GET lanes"))
}

func (k *keyed) order(id, fields string) {
	rest(k.streamer, &sealanev1.Operation{}, "POST operations", `{"operation_id":"`+id+`","reason":"test","rotate_keys":{`+fields+`}}`)
}

// await waits until an operation has a state, and a note with some words.
func (k *keyed) await(id string, state sealanev1.OperationState_Value, words ...string) *sealanev1.Operation {
	k.t.Helper()
	op := &sealanev1.Operation{}
	for range 300 {
		rest(k.streamer, op, "GET operations/"+id, "")
		lacks := func(w string) bool { return !strings.Contains(op.Targets[0].Note, w) }
		if op.State == state && !slices.ContainsFunc(words, lacks) {
			return op
		}
		time.Sleep(200 * time.Millisecond)
	}
	k.t.Fatalf("want %s with %q: %v", state, words, op)
	return nil
}

// stored counts the ciphertexts under a key in the versions of all replicas, by their bytes.
func (k *keyed) stored(key string) (n int) {
	synctest.Wait()
	count := func(spec []byte) { n += strings.Count(string(spec), "sealed:"+idOfKey(key)) }
	for _, node := range k.cluster.Nodes() {
		k.must(catalog.All(partsOf(node).Groups.Control.Local, func(v catalog.Version) error {
			target, err := v.Spec.AdapterTarget()
			count(target.Spec)
			return err
		}))
		for r := range partsOf(node).Groups.Replicas() {
			k.must(r.Reader().Scan([]byte{0}, []byte{0xff}, false, func(_, value []byte) (bool, error) {
				count(value)
				return true, nil
			}))
		}
	}
	return n
}

func (k *keyed) wantSound() {
	k.t.Helper()
	time.Sleep(time.Second)
	k.equal("ciphertexts under the old key", k.stored(k.old), 0)
	k.operate(`"verify_digests":{}`)
	checkShards(k.t, slices.Collect(maps.Values(k.cluster.Nodes()))...)
	if status := k.text("GET cluster"); strings.Contains(status, "_missing") {
		k.t.Errorf("a key is missed: %s", status)
	}
}

func (k *keyed) leader() string {
	for id, n := range k.cluster.Nodes() {
		if partsOf(n).Groups.Control.Ref.Leads() {
			return id
		}
	}
	k.t.Fatal("no leader")
	return ""
}

func (k *keyed) allBut(id string) []string {
	return slices.DeleteFunc(slices.Clone(k.all), func(other string) bool { return other == id })
}

func TestNewKeyReachesTheNodesOneByOne(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		k := startKeyed(t, 3)
		k.put("streams/events", "{}")
		for step, id := range k.all {
			k.give(k.next+k.old, id)
			want := idOfKey(k.old)
			if id == "n3" {
				want = idOfKey(k.next)
			}
			k.use("n1")
			for i, ref := range []string{`{"value": "v"}`, `{"value": "v"}`, k.encrypted(k.next, "v"), k.encrypted(k.next, "v")} {
				name := fmt.Sprintf("hook-%d-%d", step, i)
				k.put("destinations/"+name, k.hook("/", ref))
				k.equal("the key of "+name, k.keyOf(name), want)
				k.submit(name, name)
				k.arrives(name, "v")
			}
			token := rest(k.streamer, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}").Token
			k.equal("the key of a link", idOfKey(token), want)
			k.use("n3")
			rest(k.streamer, &sealanev1.ListDestinationsResponse{}, "GET destinations", "", "Authorization", "Bearer "+token)
		}
	})
}

func TestNewKeyWaitsForANodeThatIsDown(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		k := startKeyed(t, 3)
		k.put("destinations/before", k.hook("/", `{"value": "v"}`))
		k.give(k.old)
		k.cluster.Stop("n3")
		k.use("n1")
		k.give(k.next+k.old, "n1", "n2")
		k.put("destinations/stopped", k.hook("/", `{"value": "v"}`))
		k.equal("the key while n3 is down", k.keyOf("stopped"), idOfKey(k.old))
		k.cluster.Stop("n1")
		k.cluster.Start("n1")
		k.use("n1")
		k.put("destinations/unheard", k.hook("/", `{"value": "v"}`))
		k.equal("the key of a node that has never heard n3", k.keyOf("unheard"), idOfKey(k.old))

		k.order("first", "")
		k.await("first", sealanev1.OperationState_APPLYING, "no answer from n3")
		k.refused("POST operations", `{"operation_id":"second","reason":"test","rotate_keys":{}}`, "TOO_MANY_OPERATIONS", "is rotating the keys")
		k.operate(`"cancel_operation":{"operation_id":"first"}`)
		k.order("second", "")
		k.cluster.Start("n3")
		k.await("second", sealanev1.OperationState_APPLYING, "must begin with the same key", "n3")
		k.equal("ciphertexts under the new key", k.stored(k.next), 0)
		k.give(k.next+k.old, "n3")
		k.await("second", sealanev1.OperationState_COMPLETED)
		k.wantSound()
	})
}

// everyKind has definitions with every field that holds a secret.
var everyKind = map[string]string{
	"basic": `"http": {"url": "http://$HOST", "basic_auth": {"username": "u", "password": $V},
		"signing": {"standard_webhooks": {"secret": {"generate": true}}}}`,
	"oauth": `"http": {"url": "https://$HOST", "tls": {"ca": $V, "client_cert": $V, "client_key": $V},
		"oauth2": {"token_url": "https://$HOST", "client_id": "c", "client_secret": $V}}`,
	"kafka": `"kafka": {"brokers": ["$HOST"], "topic": "t", "sasl": {"mechanism": "PLAIN", "username": "u", "password": $V}}`,
	"nats":  `"nats": {"url": "nats://$HOST", "subject": "s", "stream": "S", "credentials": $V}`,
	"redis": `"redis": {"url": "redis://$HOST", "stream": "s", "password": $V}`,
}

func TestRotateKeysUnderLoad(t *testing.T) {
	testscale.Check(t)
	testnode.Simulate(t, func(t *testnode.T) {
		k := startKeyed(t, 3)
		fill := strings.NewReplacer("$V", `{"value": "v"}`, "$HOST", k.receiver.Address()).Replace
		for name, body := range everyKind {
			k.put("destinations/"+name, "{"+fill(body)+"}")
		}
		rest(k.streamer, &sealanev1.RotateSecretResponse{}, "POST destinations/basic:rotateSecret", `{"reason": "test"}`)
		k.deleteDestination("nats")
		file := k.hook("/busy", strings.Replace(k.encrypted(k.old, "busy"), `"}`, `\n"}`, 1)) // as from a YAML block
		k.put("destinations/busy", file)
		k.put("destinations/moved", k.hook("/first", `{"value": "first"}`))
		k.operate(`"pause_lane":{"destination":"moved"}`)
		k.submit("moved", "pinned")
		k.put("destinations/moved", `{"follow_newest": false,`+k.hook("/second", `{"value": "second"}`)[1:])
		k.put("streams/events", "{}")
		link := func() []string {
			token := rest(k.streamer, &sealanev1.CreatePortalLinkResponse{}, "POST portalLinks", "{}").Token
			return []string{"Authorization", "Bearer " + token}
		}
		rest(k.streamer, &sealanev1.ApplyDestinationResponse{}, "PUT destinations/customer", k.hook("/", `{"value": "own"}`), link()...)
		load := func(stage string, rounds int) {
			for i := range rounds {
				k.submit("busy", fmt.Sprint(stage, i))
				k.arrives(fmt.Sprint(stage, i), "busy")
				time.Sleep(8 * time.Second / time.Duration(rounds))
			}
		}
		load("before", 1)
		k.give(k.next+k.old, k.all...)
		k.order("rotate", "")
		load("during", 20)
		op := k.await("rotate", sealanev1.OperationState_COMPLETED, "now remove", idOfKey(k.old), "Backups", "portal links")
		k.equal("it counts what it has replaced", op.Progress.Applied > 20, true)
		k.equal("the old file changes nothing", k.putDestination("busy", file).Unchanged, true)
		k.put("destinations/late", k.hook("/", k.encrypted(k.old, "late")))

		k.give(k.next, k.all...)
		for i := range 5 { // for longer than an opened target keeps its secrets
			load(fmt.Sprint("after", i, "-"), 1)
		}
		k.operate(`"resume_lane":{"destination":"moved"}`)
		k.arrives("pinned", "first")
		k.equal("its target", k.receiver.bodies("/first"), []string{"pinned"})
		own := rest(k.streamer, &sealanev1.Destination{}, "GET destinations/customer", "", link()...)
		k.equal("the customer's headers", len(own.GetHttp().GetSecretHeaders()), 1)
		k.refused("PUT destinations/busy", file, "INVALID_REQUEST", "sealane secret encrypt")
		k.wantSound()

		k.give(k.old, "n1")
		k.use("n1")
		k.refused("PUT destinations/back", k.hook("/", `{"value": "v"}`), "CLUSTER_KEY_REQUIRED", "retired")
		k.give(k.old+k.next, k.all...)
		k.order("back", "")
		k.await("back", sealanev1.OperationState_APPLYING, "has retired")
	})
}

// An install that was read before the rotation must not bring its ciphertext into a shard afterwards.
func TestLateInstallAfterARotation(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		k := startKeyed(t, 3)
		k.put("destinations/hook", k.hook("/", `{"value": "v"}`))
		groups := partsOf(k.cluster.Node(k.leader())).Groups
		home := shardOf(t, groups, "hook")
		k.give(k.next+k.old, k.all...)
		late, _, err := record.NewestDestination(home.Replica.Load().Reader(), "default", "hook")
		k.must(err)
		k.operate(`"rotate_keys":{}`)
		for _, sh := range groups.Shards() {
			r, err := sh.Do(t.Context(), replication.Engine, &command.InstallDestination{Destination: late})
			k.must(err)
			k.equal("refused as stale", errors.Is(r.Err(), record.ErrStale), true)
		}
		k.wantSound()
	})
}

func TestRotateKeysAcrossLeaders(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		k := startKeyed(t, 3)
		for i := range 9 {
			k.put(fmt.Sprint("destinations/hook", i), k.hook("/", `{"value": "v"}`))
		}
		k.give(k.next+k.old, k.all...)
		first := k.leader()
		k.use(k.allBut(first)...)
		var ordering sync.WaitGroup
		ordering.Go(func() { k.order("rotate", "") }) // the response may take as long as the whole sweep
		// So few versions take only milliseconds.
		for epoch := uint64(0); epoch == 0; time.Sleep(500 * time.Microsecond) {
			var err error
			epoch, err = catalog.Epoch(partsOf(k.cluster.Node(first)).Groups.Control.Local)
			k.must(err)
		}
		k.equal("the shards are still to do", k.stored(k.old) > 0, true)
		k.cluster.Machines[first].Kill()
		ordering.Wait()
		k.await("rotate", sealanev1.OperationState_COMPLETED)
		k.give(k.next, k.all...)
		k.cluster.Start(first)
		k.cluster.until(t.Context(), first, "all voters", replicated(3))
		k.wantSound()
	})
}

// There are several pages of versions, the leader lacks a replica of some shard, and edits and deletions go on.
func TestRotateKeysAmidEdits(t *testing.T) {
	testscale.Nightly(t)
	testnode.Simulate(t, func(t *testnode.T) {
		const definitions = 300
		k := startKeyed(t, 4)
		for i := range definitions {
			k.put(fmt.Sprint("destinations/hook", i), k.hook("/", `{"value": "v"}`))
		}
		k.give(k.next+k.old, k.all...)
		leader := k.leader()
		for _, id := range k.allBut(leader) {
			t.Network.Slow(leader, id, 20*time.Millisecond, 0) // so that edits begin from a state that is behind
		}
		var editors sync.WaitGroup
		for i := range definitions / 3 {
			editors.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				name := fmt.Sprint("hook", 3*i)
				if i%2 == 0 {
					rest(k.streamer, &sealanev1.DeleteDestinationResponse{}, "DELETE destinations/"+name, "")
					return
				}
				k.put("destinations/"+name, k.hook("/edited", k.encrypted(k.old, "v")))
			})
		}
		k.order("rotate", "")
		k.await("rotate", sealanev1.OperationState_COMPLETED)
		editors.Wait()
		k.give(k.next, k.all...)
		k.wantSound()
	})
}

func TestRotateKeysWithALostKey(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		k, lost := startKeyed(t, 3), secret.NewKey()
		k.put("destinations/sound", k.hook("/", `{"value": "v"}`))
		k.give(lost+k.old, k.all...)
		k.put("destinations/broken", k.hook("/", `{"value": "v"}`))
		k.give(k.old+lost, k.all...)
		k.put("destinations/broken", k.hook("/", `{"value": "w"}`))
		k.give(k.next+k.old, k.all...)
		k.give(k.next+k.old+lost, k.cluster.follower())
		outstanding := sealanev1.OperationState_COMPLETED_WITH_OUTSTANDING
		k.order("first", "")
		k.await("first", outstanding, "Remove no key", "default/broken version 1 (key "+idOfKey(lost))
		k.give(k.next+k.old, k.all...)
		k.order("second", "")
		k.await("second", outstanding, "now remove", "default/broken version 1")
		k.wantSound()
	})
}

func TestBackupsNameTheirKeys(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		k, dir := startKeyed(t, 3), t.TempDir()
		k.put("destinations/hook", k.hook("/", `{"value": "v"}`))
		k.operate(`"pause_lane":{"destination":"hook"}`)
		k.submit("hook", "waiting")
		take := func(name string) {
			_, err := backup.Take(t.Context(), k.node().cluster, filepath.Join(dir, name), backup.TakeOptions{})
			k.must(err)
		}
		take("before")
		k.give(k.next+k.old, k.all...)
		k.operate(`"rotate_keys":{}`)
		k.give(k.next, k.all...)
		take("after")
		k.cluster.StopAll()
		all, err := backup.List(t.Context(), dir)
		k.must(err)
		k.equal("the keys", []string{all[0].ClusterKeys, all[1].ClusterKeys}, []string{idOfKey(k.old), idOfKey(k.next)})

		keys := filepath.Join(k.dir, "n1")
		report, err := offline.Drill(t.Context(), &backup.Point{Backup: all[0].Location}, offline.DrillOptions{ClusterKey: keys, ScratchDir: t.TempDir()})
		k.equal("the drill of the older one fails", err != nil, true)
		k.equal("the keys that it names", report.Secrets.Keys, []string{idOfKey(k.old)})
		m, _ := t.Restore(all[1].Location, "new", func(c *server.Config) { c.ClusterKey = keys })
		k.streamer = newStreamer(t, m.Start())
		k.put("destinations/other", k.hook("/", `{"value": "v"}`))
		k.operate(`"resume_lane":{"destination":"hook"}`)
		k.operate(`"resume_cluster":{}`)
		k.until("the message", func() bool { return len(k.receiver.requests()) > 0 })
		k.arrives("waiting", "v")
	})
}

// fakeCustodian edits the key files of a cluster, unless it is held up.
type fakeCustodian struct {
	*keyed
	mu    sync.Mutex
	held  string // the name of the method that fails
	calls []string
}

func (c *fakeCustodian) hold(method string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = method
}

func (c *fakeCustodian) write(method, arguments, keys string) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = slices.Compact(append(c.calls, method+" "+arguments))
	if c.held == method {
		return errors.New(method + " is held up")
	}
	for _, id := range c.all {
		err = errors.Join(err, replaceFile(filepath.Join(c.dir, id), keys))
	}
	return err
}

func (c *fakeCustodian) Introduce(_ context.Context, keyID string, authority bool) (string, error) {
	return idOfKey(c.next), c.write("Introduce", fmt.Sprint(keyID, " ", authority), c.next+c.old)
}

func (c *fakeCustodian) Retire(_ context.Context, keyID string) error {
	return c.write("Retire", keyID, c.next)
}

func TestRotateKeysWithACustodian(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		k := startKeyed(t, 3)
		k.put("destinations/hook", k.hook("/", `{"value": "v"}`))
		k.refused("POST operations", `{"operation_id":"r","reason":"test","rotate_keys":{"authority":true}}`, "INVALID_REQUEST", "sealane init")
		c := &fakeCustodian{keyed: k, held: "Introduce"}
		synctest.Wait()
		for _, n := range k.cluster.Nodes() {
			partsOf(n).Controller.Custodian = c
		}
		leader := k.cluster.Node(k.leader())
		beginTerm := func() { partsOf(leader).Controller.Start(partsOf(leader).Groups.Control.Ref.Term.Load()) }
		beginTerm()
		k.order("rotate", `"authority":true`)
		k.await("rotate", sealanev1.OperationState_APPLYING, "Introduce is held up")
		beginTerm()
		c.hold("Retire")
		k.await("rotate", sealanev1.OperationState_APPLYING, "Retire is held up")
		k.equal("ciphertexts under the old key before it is retired", k.stored(k.old), 0)
		beginTerm()
		c.hold("")
		op := k.await("rotate", sealanev1.OperationState_COMPLETED, "were removed", "saved copy", "authority.pem")
		k.equal("the parameter", op.GetRotateKeys().GetAuthority(), true)
		id := idOfKey(k.next)
		k.equal("calls", c.calls, []string{"Introduce  true", "Introduce " + id + " true", "Retire " + id})
		k.submit("hook", "after")
		k.arrives("after", "v")
		k.wantSound()
	})
}
