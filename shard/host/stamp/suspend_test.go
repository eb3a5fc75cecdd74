package stamp

import (
	"testing"
	"time"
)

func TestRemovalIsHeldUntilOtherVotersConfirmTheTime(t *testing.T) {
	node := New(NewClock(), 0)
	node.SuspendRemoval(time.Hour)
	group := node.ForGroup(node.Stamp())
	if group.MayRemove() {
		t.Error("it may remove before its voters are known")
	}
	group.SetSupport(Support{Known: true, Alone: true})
	if group.MayRemove() {
		t.Error("it may remove as the only voter")
	}
	group.SetSupport(Support{Known: true})
	if !group.MayRemove() {
		t.Error("it may not remove although other voters agree")
	}
}
