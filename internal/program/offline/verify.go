package offline

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/shard/check"
	"github.com/sealane/sealane/storage"
)

// VerifyProgress reports the progress of Verify.
type VerifyProgress struct {
	Stage       string // what is being verified: "tables", "log", "state" or "unapplied log"
	Done, Total int
	Bytes       int64 // read so far of the current state or unapplied log
}

// String names the file or the group that is being verified, such as "state 3 of 17".
func (p VerifyProgress) String() string {
	return fmt.Sprintf("%s %d of %d", p.Stage, p.Done+1, p.Total)
}

// VerifyReport is what an offline check of a stopped node found.
type VerifyReport struct {
	StoreID     string        `json:"store_id"`
	Format      uint32        `json:"format_version"`
	Node        string        `json:"node"`
	Incarnation string        `json:"incarnation"`
	Tables      int           `json:"tables"`
	Groups      []VerifyGroup `json:"groups"`
	Problems    []string      `json:"problems"`
	// Dropped lists incomplete writes that the next start discards. They are normal after a loss of power, and do not
	// count as problems.
	Dropped   []string `json:"dropped,omitempty"`
	Truncated bool     `json:"truncated"` // there are more problems than listed
	// Unchecked says which unapplied log entries could not be tried, and why. They do not count as problems.
	Unchecked []string `json:"unchecked,omitempty"`
}

// VerifyGroup is one group of the node: its log, its durable state, and the state's digest.
type VerifyGroup struct {
	Name           string `json:"name"`
	FirstIndex     uint64 `json:"first_index"`
	LastIndex      uint64 `json:"last_index"`
	LogEntries     uint64 `json:"log_entries"`
	DurableApplied uint64 `json:"durable_applied"`
	StateKeys      uint64 `json:"state_keys"`
	StateBytes     uint64 `json:"state_bytes"`
	Digest         string `json:"digest"`
}

// Verify checks the data directory of a stopped node: its format and identity, the checksum of every table and log
// entry, that each log is continuous with its state, and every shard's counters. It also tries the log entries that
// the state lacks, in the system's temporary directory, and reports each group's first entry that cannot be applied. It
// changes nothing in dir. The error is ErrVerify if there are problems. more adds checks of each group.
func Verify(
	ctx context.Context, dir string, progress func(VerifyProgress), more ...storage.GroupCheck,
) (VerifyReport, error) {
	digests := map[uint32]string{}
	check := func(_ context.Context, group uint32, state *storage.Snapshot) []error {
		return checkGroup(group, state, digests)
	}
	report := func(p storage.Progress) {
		if progress != nil {
			progress(VerifyProgress{Stage: p.Stage, Done: p.Done, Total: p.Total, Bytes: p.Bytes})
		}
	}
	r, err := storage.Verify(ctx, dir, report, append(more, check)...)
	if err != nil {
		return VerifyReport{}, err
	}
	out := VerifyReport{
		StoreID:     hex.EncodeToString(r.Identity.StoreID[:]),
		Format:      r.Identity.FormatVersion,
		Node:        r.Node,
		Incarnation: fmt.Sprintf("%016x", r.Incarnation),
		Tables:      r.Tables,
		Truncated:   r.Truncated,
	}
	for _, g := range r.Groups {
		out.Groups = append(out.Groups, VerifyGroup{
			Name:           groupName(g.Group),
			FirstIndex:     g.FirstIndex,
			LastIndex:      g.LastIndex,
			LogEntries:     g.LogEntries,
			DurableApplied: g.DurableApplied,
			StateKeys:      g.StateKeys,
			StateBytes:     g.StateBytes,
			Digest:         digests[g.Group],
		})
	}
	for _, p := range r.Problems {
		where := p.Where
		if p.InGroup {
			where = groupName(p.Group) + " " + where
		}
		out.Problems = append(out.Problems, where+": "+p.Err.Error())
	}
	for _, p := range r.Dropped {
		out.Dropped = append(out.Dropped, p.Where+": "+p.Err.Error())
	}
	if err := checkTails(ctx, dir, &r, report, &out); err != nil {
		return VerifyReport{}, err
	}
	if len(out.Problems) > 0 {
		return out, fmt.Errorf("%w: %d", apierr.ErrVerify, len(out.Problems))
	}
	return out, nil
}

// checkGroup checks one group's state, and stores its digest in digests. It recounts a shard's counters, or reads all
// definitions of the control group.
func checkGroup(group uint32, state *storage.Snapshot, digests map[uint32]string) []error {
	digest, err := check.Digest(state)
	if err != nil {
		return []error{err}
	}
	digests[group] = hex.EncodeToString(digest[:])
	if group == catalog.ControlGroup {
		return checkCatalog(state)
	}
	problems, err := check.Check(state)
	var errs []error
	for _, p := range problems {
		errs = append(errs, errors.New(p))
	}
	if err != nil {
		errs = append(errs, err)
	}
	return errs
}

func checkCatalog(state *storage.Snapshot) []error {
	if err := catalog.All(state, func(catalog.Version) error { return nil }); err != nil {
		return []error{err}
	}
	return nil
}

func groupName(group uint32) string {
	if group == catalog.ControlGroup {
		return "control group"
	}
	return fmt.Sprintf("shard %d", group-1)
}
