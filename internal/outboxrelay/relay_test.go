package outboxrelay

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/client"
)

func TestPermanent(t *testing.T) {
	for want, refusals := range map[bool][]client.Error{
		true: {
			{Code: codes.InvalidArgument, Reason: "TOO_LARGE", Field: "payload"},
			{Code: codes.AlreadyExists, Reason: "IDEMPOTENCY_CONFLICT"},
			{Code: codes.FailedPrecondition, Reason: "LANE_CLOSED"},
			{Code: codes.FailedPrecondition, Reason: "SWITCHED_OFF"},
		},
		false: {
			{Code: codes.InvalidArgument, Reason: "INVALID_REQUEST", Field: "submit_by"},
			{Code: codes.AlreadyExists, Reason: "MESSAGE_ID_CONFLICT"},
			{Code: codes.FailedPrecondition, Reason: "UPGRADE_REQUIRED"},
			{Code: codes.Unavailable, Reason: "NO_LEADER"},
			{Code: codes.ResourceExhausted, Reason: "DISK_LOW"},
			{Code: codes.PermissionDenied, Reason: "ROLE_REQUIRED"},
		},
	} {
		for _, e := range refusals {
			if permanent(&e) != want {
				t.Errorf("%s: want permanent = %t", e.Reason, want)
			}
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
	})
	for tried, want := range map[bool]string{false: "[[a1] [d1 d2]]", true: "[[c1]]"} {
		if got := makeBatches(runs, tried); len(got) != 1 || fmt.Sprint(got[0].runs) != want {
			t.Errorf("tried = %t: got %v, want %s", tried, got, want)
		}
	}
}
