package outboxrelay

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/client"
)

func TestJudge(t *testing.T) {
	plain, named, late := row{}, row{Named: true}, row{Named: true, ExpireAt: new(time.Unix(1, 0))}
	for _, c := range []struct {
		refusal            client.Error
		plain, named, late result
	}{
		{client.Error{Code: codes.InvalidArgument, Reason: "TOO_LARGE", Field: "payload"}, parked, parked, expired},
		{client.Error{Code: codes.AlreadyExists, Reason: "IDEMPOTENCY_CONFLICT"}, parked, parked, expired},
		{client.Error{Code: codes.FailedPrecondition, Reason: "SWITCHED_OFF"}, parked, parked, expired},
		{client.Error{Code: codes.FailedPrecondition, Reason: "LANE_CLOSED"}, parked, absent, expired},
		{client.Error{Code: codes.NotFound, Reason: "STREAM_NOT_FOUND"}, parked, absent, expired},
		{client.Error{Code: codes.NotFound, Reason: "NAMESPACE_NOT_FOUND"}, absent, absent, expired},
		{client.Error{Code: codes.FailedPrecondition, Reason: "NAMESPACE_DELETED"}, dropped, dropped, dropped},
		{client.Error{Code: codes.InvalidArgument, Reason: "INVALID_REQUEST", Field: "submit_by"}, failed, failed, failed},
		{client.Error{Code: codes.AlreadyExists, Reason: "MESSAGE_ID_CONFLICT"}, failed, failed, failed},
		{client.Error{Code: codes.FailedPrecondition, Reason: "UPGRADE_REQUIRED"}, failed, failed, failed},
		{client.Error{Code: codes.Unavailable, Reason: "NO_LEADER"}, failed, failed, failed},
		{client.Error{Code: codes.Aborted, Reason: "STALE"}, failed, failed, failed},
		{client.Error{Code: codes.ResourceExhausted, Reason: "DISK_LOW"}, failed, failed, failed},
		{client.Error{Code: codes.PermissionDenied, Reason: "ROLE_REQUIRED"}, failed, failed, failed},
	} {
		got := [...]result{plain.judge(&c.refusal), named.judge(&c.refusal), late.judge(&c.refusal)}
		if want := [...]result{c.plain, c.named, c.late}; got != want {
			t.Errorf("%s: got %v, want %v", c.refusal.Reason, got, want)
		}
	}
}

// Errors of a connection quote its host, user and database, and the server's errors quote unknown parameters.
func TestMalformedConnectionStringsDoNotExposeThePassword(t *testing.T) {
	for _, connection := range []string{
		"postgres://app:hunter2@db:port/shop", "postgres://app:1/hunter2@db/shop", "postgres://app:x@hunter2@db/shop",
		"postgres://app:1?hunter2@db/shop", "postgres://app:%hunter2@db/shop", "mysql://app:hunter2@db/shop?a=b",
		"host=db password=x hunter2", "host=db user= password=hunter2", "host=db;Password=hunter2",
		"postgres://app:x@hunter2/y@db/shop", "postgres://app:hunter2@db/shop?sslmode=verify-full&sslrootcert=missing.pem",
	} {
		cfg, err := Parse(connection)
		shown := fmt.Sprint(err)
		if err == nil {
			c := cfg.ConnConfig
			shown = fmt.Sprint(c.Host, c.User, c.Database, c.RuntimeParams)
		}
		if strings.Contains(shown, "hunter2") {
			t.Errorf("%s: %s", connection, shown)
		}
	}
}

func TestRunsEndAtARowThatIsNotReady(t *testing.T) {
	runs := groupRuns([]candidate{
		{ID: "a1", Key: "a", Ready: true}, {ID: "a2", Key: "a"}, {ID: "a3", Key: "a", Ready: true},
		{ID: "b1", Key: "b"}, {ID: "b2", Key: "b", Ready: true},
		{ID: "c1", Key: "c", Ready: true, Tried: true}, {ID: "c2", Key: "c", Ready: true},
		{ID: "d1", Key: "d", Ready: true}, {ID: "d2", Key: "d", Ready: true},
	}, 1)[0]
	for _, c := range []struct {
		name  string
		queue queue
		room  int
		want  [][]string
	}{
		{"free", queue{}, unlimited, [][]string{{"a1"}, {"c1"}, {"d1", "d2"}}},
		{"retries are slow", queue{retries: queueBatches}, unlimited, [][]string{{"a1"}, {"d1", "d2"}}},
		{"little room", queue{}, 3, [][]string{{"a1"}, {"c1"}, {"d1"}}},
		{"retries rest", queue{retryRest: time.Second, retryAt: time.Now().Add(time.Hour)}, unlimited, [][]string{{"a1"}, {"d1", "d2"}}},
	} {
		for _, r := range runs {
			for i := range r {
				r[i].Bytes = 1
			}
		}
		c.queue.name = "acme/stream/orders"
		taken, _ := c.queue.take(runs, c.room, time.Now())
		var got [][]string
		for _, r := range taken {
			p := packer{open: map[batchKind]*batch{}}
			p.add(&c.queue, []run{r})
			got = append(got, p.batches[0].runs...)
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
