package queryapi

import (
	"cmp"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/phrase/failure"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/record"
)

// definedLane is a lane with the newest version of its destination.
type definedLane struct {
	record.LaneRecord
	newest record.Destination
}

func readDefinedLane(v *read.View, id record.LaneID) (*definedLane, error) {
	l, found, err := record.GetLane(v.State, id)
	if err != nil || !found {
		return &definedLane{}, err
	}
	newest, _, err := record.NewestDestination(v.State, l.Namespace, l.Destination)
	return &definedLane{LaneRecord: l, newest: newest}, err
}

// errorFor returns the failure that holds a pending generation of the lane back, or nil.
func (l *definedLane) errorFor(v *read.View, g *record.Generation) *sealanev1.LaneError {
	return convert.LaneErrorOf(record.LaneErrorOf(&l.LaneRecord, &l.newest, g, v.Now))
}

// laneCache lets a page of messages read each of its lanes once.
type laneCache map[laneInShard]*definedLane

type laneInShard struct {
	shard uint16
	lane  record.LaneID
}

func (c laneCache) get(v *read.View, id record.LaneID) (l *definedLane, err error) {
	key := laneInShard{v.Shard.Number, id}
	if c[key] == nil {
		c[key], err = readDefinedLane(v, id)
	}
	return c[key], err
}

// failureText returns a space and a sentence that names the lane's error, or else the error class of the message's last
// attempt. It returns "" if nothing has failed.
func failureText(e *sealanev1.LaneError, attemptClass string) string {
	switch {
	case e.GetDetail() != "":
		class := cmp.Or(e.GetErrorSubclass(), e.GetErrorClass())
		detail := strings.TrimPrefix(strings.TrimSuffix(e.GetDetail(), "."), class+": ")
		return " The last try to connect failed: " + failure.Text(class) + " (" + detail + ")."
	case strings.HasPrefix(e.GetErrorClass(), "HTTP_"):
		return " It was not sent, because " + failure.Text(e.GetErrorClass()) + " to another message."
	case e != nil:
		return " It was not sent, because " + failure.Text(e.GetErrorClass()) + "."
	case attemptClass != "":
		return " In its last finished attempt, " + failure.Text(attemptClass) + "."
	}
	return ""
}
