package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/sealane/sealane/storage/internal/enginefs"
)

// A group's state can be ahead of its log for two reasons: the state was installed or seeded, or the log has lost its
// last entries. To tell the two apart, every install or seed records its applied index in a note (see Store.Note).
// Older releases write no such note, so a second note identifies the last run of the store that did.

const (
	installedNotes = "storage/installed/" // the prefix of a note's name; the group's number follows
	runNote        = "storage/run"
	// digestCheckName names the stable value that holds a replica's last comparison of digests. A replica whose state
	// was replaced without a snapshot always has it, because only such a comparison leads to that repair.
	digestCheckName = "DigestCheck"
)

func installedNote(group uint32) string {
	return installedNotes + strconv.FormatUint(uint64(group), 10)
}

// ExpectSeed durably records that an empty group is about to get a state at an applied index that its log lacks. Call
// it before that state is committed. Otherwise a crash would leave a directory that Open takes for damaged.
func (s *Store) ExpectSeed(group uint32, applied uint64) error {
	return s.SetNote(installedNote(group), applied)
}

func putNote(b *pebble.Batch, name string, value uint64) error {
	return b.Set(noteKey(name), binary.BigEndian.AppendUint64(nil, value), nil)
}

// readNote reads a number that Store.SetNote has stored, and returns 0 if there is none of that name.
func readNote(r pebble.Reader, name string) (uint64, error) {
	v, _, err := getCopy(r, noteKey(name))
	if len(v) != 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(v), nil
}

// lastRun returns a number that identifies the last time that the directory was opened for writing. It is the number of
// the log instance's newest OPTIONS file, because Pebble writes a new one on each such open.
func lastRun(fs vfs.FS, dir string) (run uint64, err error) {
	names, err := fs.List(fs.PathJoin(dir, logName))
	for _, name := range names {
		run = max(run, enginefs.FileNumber(name, "OPTIONS-", ""))
	}
	return run, err
}

// noteRun records that this run of the store writes a note for each install. It also notes the current applied index of
// every group, so that checkAhead accepts states that an older release installed without a note.
func (s *Store) noteRun() error {
	if s.opts.Refillable == nil {
		return nil
	}
	run, err := lastRun(s.opts.fs(), s.opts.Dir)
	if err != nil {
		return err
	}
	b := engineOf(s).log.NewBatch()
	err = putNote(b, runNote, run)
	for group, st := range s.states {
		err = errors.Join(err, putNote(b, installedNote(group), st.DurableApplied()))
	}
	if err != nil {
		return errors.Join(err, b.Close())
	}
	return commitLog(s, 0, b, true)
}

// checkAhead returns ErrLogGap if a group's state is ahead of its log and no install explains the difference. It skips
// a store that is not bound to a node, because such a store may hold a state without any log.
func (v *verifier) checkAhead(log pebble.Reader, r *GroupReport, stable map[string][]byte) error {
	end := max(r.LastIndex, r.SentinelIndex, r.MarkerIndex)
	if v.report.Node == "" || r.DurableApplied <= max(end, r.PendingInstall) {
		return nil
	}
	run, errRun := lastRun(v.fs, v.dir)
	noted, errNoted := readNote(log, runNote)
	installed, errInstalled := readNote(log, installedNote(r.Group))
	if err := errors.Join(errRun, errNoted, errInstalled); err != nil || r.DurableApplied <= installed {
		return err
	}
	if (noted == 0 || noted != run) && (r.MarkerIndex != 0 || stable[digestCheckName] != nil) {
		return nil // the last run wrote no notes, so an older release may have installed the state
	}
	return fmt.Errorf("%w: the log of group %d ends at %d, but its state has applied %d: acknowledged entries are lost",
		ErrLogGap, r.Group, end, r.DurableApplied)
}
