package query

import (
	"strings"

	"github.com/sealane/sealane/server/internal/mapping/convert"
	"github.com/sealane/sealane/server/internal/replica/read"
	"github.com/sealane/sealane/shard"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// definedLane is a lane with the newest version of its destination.
type definedLane struct {
	shard.LaneRecord
	newest shard.Destination
}

func readDefinedLane(v *read.View, id shard.LaneID) (*definedLane, error) {
	l, found, err := shard.GetLane(v.State, id)
	if err != nil || !found {
		return &definedLane{}, err
	}
	newest, _, err := shard.NewestDestination(v.State, l.Namespace, l.Destination)
	return &definedLane{LaneRecord: l, newest: newest}, err
}

// errorFor returns the failure that holds a pending generation of the lane back, or nil.
func (l *definedLane) errorFor(v *read.View, g *shard.Generation) *sealanev1.LaneError {
	return convert.LaneErrorOf(shard.LaneErrorOf(&l.LaneRecord, &l.newest, g, v.Now))
}

// laneCache lets a page of messages read each of its lanes once.
type laneCache map[laneInShard]*definedLane

type laneInShard struct {
	shard uint16
	lane  shard.LaneID
}

func (c laneCache) get(v *read.View, id shard.LaneID) (l *definedLane, err error) {
	key := laneInShard{v.Shard.Number, id}
	if c[key] == nil {
		c[key], err = readDefinedLane(v, id)
	}
	return c[key], err
}

// holdTexts explains the classes of a lane's error that are not failures.
var holdTexts = map[string]string{
	"PAUSED":       " It was not sent, because its lane was paused.",
	"SWITCHED_OFF": " It was not sent, because its destination was switched off.",
	"ORDERING_KEY": " It was not sent, because it waited behind an earlier message with the same ordering key.",
}

// failureText returns a space and a sentence that names the lane's error, or else the error class of the message's last
// attempt. It returns "" if nothing has failed.
func failureText(e *sealanev1.LaneError, attemptClass string) string {
	switch {
	case holdTexts[e.GetErrorClass()] != "":
		return holdTexts[e.GetErrorClass()]
	case e.GetDetail() != "":
		detail := strings.TrimSuffix(e.GetDetail(), ".")
		return " The last try to connect failed with " + e.GetErrorClass() + ": " + detail + "."
	case e != nil:
		return " It was not sent, because the destination was failing with " + e.GetErrorClass() + "."
	case attemptClass != "":
		return " The last attempt failed with " + attemptClass + "."
	}
	return ""
}
