package host

import (
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard"
)

// ClassIdentityChanged blocks a target whose resource is not the one that its lane first reached.
const ClassIdentityChanged = "IDENTITY_CHANGED"

// checkIdentity refuses a connection to another resource than the lane's record names. The first one is recorded.
func (h *Host) checkIdentity(t *target, c *carried, conn Conn) error {
	resource, ok := conn.(ResourceConn)
	if !ok || t.lane.exports() && c.version != t.lane.newest { // an export lane has moved on to the newest target
		return nil
	}
	switch found := resource.Identity(); {
	case found == "" || found == t.identity:
	case t.identity != "":
		return &ConnectFailure{
			Class: ClassIdentityChanged, Blocked: true,
			Detail: fmt.Sprintf("was %s, is now %s; reset the lane to accept it", t.identity, found),
		}
	case !t.event && h.follows(rules.ResourceIdentities):
		h.laneEvent(t, shard.LaneIdentified, "", found)
		h.again = true
	}
	return nil
}
