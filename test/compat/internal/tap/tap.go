// Package tap records every entry that a process applies to a state in memory. The script test/compat/record connects
// it to a scratch copy of the released source, which turns the released tests into recorded logs.
package tap

import (
	"reflect"
	"slices"
	"sync"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/command"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/test/compat/internal/applylog"
	"github.com/sealane/sealane/test/support/shardtest"
)

// recording follows one state. Its replica applies the encoded entries, so that the digests are what a node computes
// from those bytes.
type recording struct {
	log     applylog.Log
	replica *applylog.Replica
}

// Version is the apply version being recorded. A log that does not reach it belongs to an older release and is dropped.
var Version uint32

var (
	mu      sync.Mutex
	all     []*recording
	current = map[*shardtest.Mem]*recording{}
)

// Shard is called before a shard applies an entry.
func Shard(st record.State, number uint16, incarnation uint64, e *command.Entry) {
	entry := applylog.Entry{Index: e.Index, Stamp: int64(e.Stamp), Node: e.Owner.Node, Boot: e.Owner.Boot, Term: e.Owner.Term}
	recordEntry(st, applylog.Log{Shard: number, Incarnation: incarnation}, entry, e.Commands, logcodec.Append)
}

// Control is called before the control group applies an entry.
func Control(st catalog.State, e *catalog.Entry) {
	entry := applylog.Entry{Index: e.Index, Stamp: int64(e.Stamp)}
	recordEntry(st, applylog.Log{Control: true}, entry, e.Commands, logcodec.AppendCatalog)
}

// recordEntry leaves out an entry that cannot be encoded or that stops its group: no running cluster has one in its log.
func recordEntry[C any](st any, group applylog.Log, e applylog.Entry, commands []C, encode func([]byte, C) ([]byte, error)) {
	if reflect.TypeOf(st).String() == "*shard_test.meter" { // the released stream tests count their writes with it
		st = reflect.ValueOf(st).Elem().FieldByName("Mem").Interface()
	}
	mem, ok := st.(*shardtest.Mem)
	if !ok {
		return // such as the state of a recording's own replica
	}
	for _, c := range commands {
		b, err := encode(nil, c)
		if err != nil {
			return
		}
		e.Commands = append(e.Commands, b)
	}
	mu.Lock()
	defer mu.Unlock()
	r := current[mem]
	// A state that was cloned, restored or otherwise changed outside the log starts a new log.
	if r == nil || r.log.Incarnation != group.Incarnation || !r.replica.Holds(mem) {
		r = begin(group, mem)
		all, current[mem] = append(all, r), r
	}
	digest, _, err := r.replica.Apply(&e)
	if err != nil {
		delete(current, mem)
		return
	}
	r.log.Entries, r.log.Digests = append(r.log.Entries, e), append(r.log.Digests, digest)
}

func begin(group applylog.Log, mem *shardtest.Mem) *recording {
	r := &recording{log: group}
	err := mem.Scan(nil, nil, false, func(k, v []byte) (bool, error) {
		r.log.Initial = append(r.log.Initial, applylog.Pair{Key: k, Value: slices.Clone(v)})
		return true, nil
	})
	if err == nil {
		r.replica, err = applylog.NewReplica(&r.log)
	}
	if err != nil {
		panic(err) // a state in memory does not fail
	}
	return r
}

// Flush writes what was recorded since the last call to the file name+applylog.Extension. If nothing was applied it
// writes no file.
func Flush(name string) error {
	mu.Lock()
	defer mu.Unlock()
	var logs []applylog.Log
	for _, r := range all {
		version, err := r.replica.Version()
		if err == nil && version == Version && len(r.log.Entries) > 0 {
			logs = append(logs, r.log)
		}
	}
	all = nil
	clear(current)
	if len(logs) == 0 {
		return nil
	}
	return applylog.Write(name+applylog.Extension, logs)
}
