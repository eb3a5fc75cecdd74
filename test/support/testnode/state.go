package testnode

import (
	"encoding/binary"
	"encoding/json"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/shard/record"
)

// LowerShardVersion sets the apply version of the first shard of a stopped single node, which must have no data yet. A
// node serves only from the floor on, so this is how a test gets the records that an old release stored. With
// hold-upgrade the shard stays at that version until the cluster is upgraded.
func (m *Machine) LowerShardVersion(to rules.Version) {
	m.t.Helper()
	m.editState(1, record.MetaKey(nil), func(stored []byte) []byte {
		meta, err := record.DecodeMeta(stored)
		m.t.Must(err)
		meta.Version = uint32(to)
		return record.EncodeMeta(nil, &meta)
	})
}

// LowerControlVersion sets the apply version of the control group of a stopped single node. The next start raises it
// again, as it does with the data of an old release.
func (m *Machine) LowerControlVersion(to rules.Version) {
	m.t.Helper()
	const keyCluster = 0x02 // see docs/internals/format.md
	m.editState(catalog.ControlGroup, []byte{keyCluster}, func(stored []byte) []byte {
		var cluster catalog.Cluster
		m.t.Must(json.Unmarshal(stored, &cluster))
		cluster.ApplyVersion = uint32(to)
		cluster.FeatureVersion = uint32(to)
		edited, err := json.Marshal(cluster)
		m.t.Must(err)
		return edited
	})
}

// editState replaces one value in a group's state on a stopped node.
func (m *Machine) editState(group uint32, key []byte, edit func(stored []byte) []byte) {
	m.t.Helper()
	db, err := pebble.Open(DataDir+"/state", &pebble.Options{FS: m.Disk, DisableWAL: true, ErrorIfNotExists: true})
	m.t.Must(err)
	key = slices.Concat(binary.BigEndian.AppendUint32([]byte{'G'}, group), key)
	stored, closer, err := db.Get(key)
	m.t.Must(err)
	edited := edit(slices.Clone(stored))
	m.t.Must(closer.Close())
	m.t.Must(db.Set(key, edited, pebble.NoSync))
	m.t.Must(db.Flush())
	m.t.Must(db.Close())
}
