package propose

import (
	"slices"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
)

// CheckDisk returns apierr.ErrNoSpace if the leader must refuse a command that stores payloads (see storesPayloads). A
// low disk refuses only new work, which is what clients submit or publish. Leases, relays and exports drain messages
// that were accepted earlier, so they continue until the reserve is exhausted.
func (g *Ref) CheckDisk(class replication.Class, cmd []byte) error {
	level, refused := g.DiskLevel(), g.overgrown.Load()
	if level == disk.OK && refused == nil {
		return nil
	}
	kind := logcodec.KindOf(cmd)
	newWork := class == replication.Client && (kind == record.KindSubmit || kind == record.KindPublish)
	if level >= disk.Exhausted || newWork && (level > disk.OK || slices.Contains(*refused, namespaceOf(cmd))) {
		return apierr.ErrNoSpace
	}
	return nil
}

// RefuseNamespaces makes CheckDisk refuse the new work of these namespaces even before the disk is low.
func (g *Ref) RefuseNamespaces(names []string) {
	if len(names) == 0 {
		g.overgrown.Store(nil)
		return
	}
	g.overgrown.Store(&names)
}

// namespaceOf returns the namespace of an encoded submit or publish. A command that does not decode is refused later.
func namespaceOf(cmd []byte) string {
	switch c, _ := logcodec.DecodeInPlace(cmd); c := c.(type) {
	case *command.Submit:
		return c.Namespace
	case *command.Publish:
		return c.Namespace
	}
	return ""
}

// DiskLevel returns the level by which the group's leader refuses commands, if this node is that leader.
func (g *Ref) DiskLevel() disk.Level {
	if g.diskLevel == nil {
		return disk.OK
	}
	return g.diskLevel(g)
}

// storesPayloads reports whether a command adds payloads to the state. A lease counts, because it can create messages.
func storesPayloads(c command.Command) bool {
	switch c := c.(type) {
	case *command.Submit, *command.Publish, *command.Relay:
		return true
	case *command.Lease:
		return !c.Recall
	case *command.ControlStep:
		return c.Events != nil && !c.DryRun
	}
	return false
}
