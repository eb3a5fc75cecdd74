package destinations

import (
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
)

// Rehearse returns an Installer for the groups of a dry run. It makes the same checks, but installs nothing in the
// shards, writes no cluster key, and notifies nobody of an exceeded quota.
func (ins *Installer) Rehearse(groups *group.Set, defs *definitions.Cache) *Installer {
	return &Installer{
		Refused:     func(string, error) {},
		cfg:         ins.cfg,
		log:         ins.log,
		peers:       ins.peers,
		groups:      groups,
		definitions: defs,
		reader:      ins.reader,
		secrets:     ins.secrets.clone(),
	}
}
