package outboxrelay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/wait"
)

// A table belongs to one cluster. An idle owner writes nothing, so a cluster that may succeed it finds out whether it
// is alive by a challenge in the table, which the owner's relays answer at their next survey.
const (
	surveyInterval = time.Second
	// silence is how long a challenge must stay unanswered.
	silence = `interval '5 seconds'`
	// place names the table and its database. Both get other numbers in a copy.
	place = `concat_ws('/', (SELECT oid FROM pg_database WHERE datname = current_database()),
  'sealane_outbox'::regclass::oid)`
	// sampledRows is how many of the newest published rows a cluster must recognize.
	sampledRows = 20
)

// clusterInfo describes a relay's cluster. It is empty for a node of release 0.14.
type clusterInfo = sealanev1.CheckOutboxResponse

// owner is what a table says about the cluster that it belongs to.
type owner struct {
	Cluster, FoundedAs string
	InMemory           bool
	Copied             bool // the claim was made in another database, and is void
	Challenged, Silent bool
	// Rivals are the clusters with the same origin that have run beside the owner, and so never inherit from it.
	Rivals []string
	// The owner was restored, and may lack what was published between these times. LostFrom is nil once those rows have
	// been put back.
	LostFrom, LostUntil *time.Time
}

func (d *Database) readOwner(ctx context.Context) (owner, error) {
	found, err := query[owner](ctx, d, `
SELECT cluster, founded_as, in_memory, place <> `+place+`, challenged_at IS NOT NULL,
  challenged_at < now() - `+silence+` IS TRUE, rivals, lost_from, lost_until
FROM sealane_outbox_state WHERE namespace = '*' AND cluster <> ''`)
	if len(found) == 0 {
		return owner{}, err
	}
	return found[0], nil
}

// holds reports whether the table has an owner.
func (o owner) holds() bool { return o.Cluster != "" && !o.Copied }

// bequeathsTo reports whether a cluster was restored from the owner's backups, or from those of the owner's origin.
func (o owner) bequeathsTo(self *clusterInfo) bool {
	restored := self.FoundedAs != self.ClusterId
	return restored && self.FoundedAs == o.FoundedAs && !slices.Contains(o.Rivals, self.ClusterId)
}

const moveAdvice = "use another database, or give this cluster the table with `sealane outbox move`"

// admit decides whether the relay's cluster may use the table, and claims the table if it can. It returns the reason
// for a refusal.
func (r *Relay) admit(ctx context.Context, f form, wasAdmitted bool) (refusal string, err error) {
	self := f.self
	o, err := r.db.readOwner(ctx)
	switch own := o.Cluster != "" && o.Cluster == self.ClusterId; {
	case err != nil:
		return "", err
	case self.AwaitsResume:
		return "the cluster was restored, and takes no rows until it is resumed", nil
	case self.RestoredPointAge != nil && !self.Upgraded:
		return "the cluster was restored, and needs apply version 15 to publish the lost rows first; " +
			"`sealane cluster status` says what the upgrade waits for", nil
	case own && !o.Copied:
		if o.Challenged {
			err = r.db.answer(ctx, self.ClusterId)
		}
		if err != nil || o.LostFrom == nil {
			return "", err
		}
		if err := r.putBack(ctx, o); err != nil {
			return "", err
		}
		return r.admit(ctx, f, wasAdmitted)
	case o.holds() && !o.InMemory && !o.bequeathsTo(self):
		return fmt.Sprintf("the table belongs to cluster %s, so this one takes no rows; %s", o.Cluster, moveAdvice), nil
	case o.holds() && !o.Silent:
		var heir *string
		if !o.InMemory {
			heir = &self.ClusterId
		}
		return fmt.Sprintf("the table belongs to cluster %s for as long as its relays are running", o.Cluster),
			r.db.challenge(ctx, o.Cluster, heir)
	case !own && !o.InMemory && !o.bequeathsTo(self) && self.ClusterId != "" && !wasAdmitted:
		if known, err := r.recognizes(ctx, f); err != nil || !known {
			return "another cluster has published rows of the table, so this one takes none; " + moveAdvice, err
		}
	}
	// Until its upgrade is finished, a cluster may go back to nodes that cannot prove a claim.
	if !self.Upgraded {
		self = &clusterInfo{}
	}
	if self.ClusterId == "" && !o.holds() {
		return "", nil
	}
	taken, err := r.db.take(ctx, self, o.Cluster, !o.holds())
	if err == nil && (!taken || self.ClusterId != "") {
		return r.admit(ctx, f, false) // another relay was quicker, or rows may have to be put back
	}
	return "", err
}

// recognizes reports whether the relay's cluster has published the newest rows of the table, if there are any. A
// restored cluster has not, although it may have their events: their publisher may be running, and cannot be asked.
func (r *Relay) recognizes(ctx context.Context, f form) (bool, error) {
	type receipt struct {
		Namespace                            *string
		Stream, Destination, ID, PublishedID string
	}
	found, err := query[receipt](ctx, r.db, `
SELECT coalesce(namespace, nullif($2, '')), coalesce(stream, ''), coalesce(destination, ''), id, published_id
FROM sealane_outbox WHERE published_at IS NOT NULL AND published_id IS NOT NULL AND `+noChange+`
ORDER BY published_at DESC LIMIT $1`, sampledRows, f.Recorded)
	if err != nil || len(found) == 0 || f.self.RestoredPointAge != nil {
		return len(found) == 0, err
	}
	var req sealanev1.CheckOutboxRequest
	for _, f := range found {
		target := &sealanev1.OutboxTarget{Namespace: f.Namespace, Stream: f.Stream, Destination: f.Destination}
		req.Receipts = append(req.Receipts, &sealanev1.OutboxReceipt{
			Target:         target,
			IdempotencyKey: f.ID,
			PublishedId:    f.PublishedID,
		})
	}
	resp, err := r.cluster.check(ctx, &req)
	return resp.GetRecognized(), err
}

// take gives the table to a cluster, unless it has changed hands, or its owner has answered and is to be respected.
//
// A restored cluster has lost what its former selves have published since its point. If it may have used the table
// before, as one without an owner, the rows from its resume on are its own.
func (d *Database) take(ctx context.Context, self *clusterInfo, from string, unasked bool) (bool, error) {
	_, err := d.exec(ctx, `
INSERT INTO sealane_outbox_state (namespace, seen_at) VALUES ('*', '-infinity') ON CONFLICT DO NOTHING`)
	if err != nil {
		return false, err
	}
	n, err := d.exec(ctx, `
UPDATE sealane_outbox_state
SET cluster = $1, founded_as = $2, in_memory = $3, place = `+place+`, challenged_at = NULL, challenger = NULL,
  rivals = CASE WHEN founded_as = $2 AND place = `+place+` THEN array_remove(rivals || cluster, $1) ELSE '{}' END,
  lost_from = CASE WHEN cluster = $1 THEN lost_from
    WHEN cluster = '' OR founded_as = $2 THEN least(lost_from, now() - $6::interval - `+lostMargin+`) END,
  lost_until = CASE WHEN cluster = $1 THEN lost_until
    WHEN cluster = '' OR $1 = ANY (rivals) THEN now() - $7::interval ELSE now() END
WHERE namespace = '*' AND cluster = $4 AND ($5 OR challenged_at < now() - `+silence+`)`,
		self.ClusterId, self.FoundedAs, self.InMemory, from, unasked,
		optionalDuration(self.RestoredPointAge), self.ResumeAge.AsDuration())
	return n > 0, err
}

// challenge asks the owner for a sign of life. If it gives one, the heir, unless nil, becomes its rival.
func (d *Database) challenge(ctx context.Context, cluster string, heir *string) error {
	_, err := d.exec(ctx, `
UPDATE sealane_outbox_state SET challenged_at = coalesce(challenged_at, now()), challenger = coalesce($2, challenger)
WHERE namespace = '*' AND cluster = $1 AND (challenged_at IS NULL OR challenger IS NULL AND $2::text IS NOT NULL)`,
		cluster, heir)
	return err
}

func (d *Database) answer(ctx context.Context, cluster string) error {
	_, err := d.exec(ctx, `
UPDATE sealane_outbox_state
SET challenged_at = NULL, challenger = NULL, rivals = array_remove(rivals || challenger, NULL)
WHERE namespace = '*' AND cluster = $1`, cluster)
	return err
}

// release lets the next cluster take the table at once from one without a disk. If that still has a relay, it answers.
func (d *Database) release(ctx context.Context, cluster string) error {
	_, err := d.exec(ctx, `
UPDATE sealane_outbox_state SET challenged_at = 'epoch' WHERE namespace = '*' AND cluster = $1`, cluster)
	return err
}

// LiveOwner returns the ID of the cluster that owns the table if its relays are running, and otherwise "". It takes a
// few seconds to find that they are not.
func (d *Database) LiveOwner(ctx context.Context) (string, error) {
	o, err := d.readOwner(ctx)
	if err != nil || !o.holds() {
		return "", err
	}
	err = d.challenge(ctx, o.Cluster, nil)
	for o.Challenged = true; err == nil && o.Challenged && !o.Silent; {
		wait.Idle(ctx, nil, surveyInterval/10)
		o, err = d.readOwner(ctx)
	}
	if err != nil || o.Silent {
		return "", err
	}
	return o.Cluster, nil
}

// Move gives the table to a cluster, and returns that cluster's ID. If the table has another owner, confirm is asked
// first.
func (d *Database) Move(ctx context.Context, to Cluster, confirm func(from, to string) error) (string, error) {
	self, err := to.check(ctx, &sealanev1.CheckOutboxRequest{})
	if err != nil {
		return "", err
	}
	if !self.Upgraded {
		return "", errors.New("a cluster can own a table only once `sealane cluster status` says apply version 15")
	}
	f, err := d.readForm(ctx)
	if err != nil {
		return "", err
	}
	if !f.Current {
		return "", errors.New(outdated)
	}
	o, err := d.readOwner(ctx)
	if err == nil && o.holds() && o.Cluster != self.ClusterId {
		err = confirm(o.Cluster, self.ClusterId)
	}
	if err != nil {
		return "", err
	}
	taken, err := d.take(ctx, self, o.Cluster, true)
	if err == nil && !taken {
		err = errors.New("the table has just changed hands, or this role may not update it")
	}
	return self.ClusterId, err
}
