package outboxrelay

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// AllNamespaces stands for every namespace, where a relay's namespace is expected.
const AllNamespaces = "*"

// identity is the namespace that a relay acts in, and whether it also serves the others.
type identity struct {
	home string
	all  bool
}

// serves returns the namespace whose rows the relay takes, or AllNamespaces.
func (i identity) serves() string {
	if i.all {
		return AllNamespaces
	}
	return i.home
}

// namespaces returns the names under which the table lists a relay.
func (i identity) namespaces() []string { return slices.Compact([]string{i.home, i.serves()}) }

// form is what a table says about whose rows are whose.
type form struct {
	Migrated bool   // it has the column namespace
	Recorded string // the default of that column, which is the namespace of rows that name none
	Indexed  bool   // it has the indexes of this release
	Lists    bool   // the table sealane_outbox_relays belongs to it
	Current  bool   // it has the columns of this release, and can have an owner

	// contested means that relays of two namespaces were seen. Either might be meant by a row that names none.
	contested bool

	// Only a relay sets the rest. It uses the table while it is admitted, and otherwise refusal may say why not.
	relay    identity
	self     *clusterInfo
	admitted bool
	refusal  string
}

const outdated = "the table is of an earlier release, so any cluster can take its rows; " +
	"`sealane outbox init` upgrades it"

// since returns an SQL expression that needs something new, or else its substitute.
func since(has bool, expression, otherwise string) string {
	if has {
		return expression
	}
	return otherwise
}

// namespaceColumn returns the SQL expression for the namespace that a row names.
func (f form) namespaceColumn() string { return since(f.Migrated, `namespace`, `NULL::text`) }

// list returns the name under which the relay can use the list of relays.
func (f form) list() string { return since(f.Current, `sealane_outbox_state`, `sealane_outbox_relays`) }

func (d *Database) readForm(ctx context.Context) (form, error) {
	found, err := query[form](ctx, d, `
SELECT attgenerated = '',
  coalesce((
    SELECT substring(pg_get_expr(adbin, adrelid) FROM '^''(.*)''::"?text"?$')
    FROM pg_attrdef JOIN pg_attribute a ON (a.attrelid, a.attnum) = (adrelid, adnum)
    WHERE adrelid = target.attrelid AND a.attname = 'namespace' AND target.attgenerated = ''), ''),
  (SELECT count(*) FROM pg_index JOIN pg_class ON oid = indexrelid
   WHERE indrelid = target.attrelid AND indisvalid AND relname = ANY ($1::text[])) = cardinality($1),
  attgenerated = '' AND to_regclass('sealane_outbox_relays') IS NOT NULL,
  EXISTS (SELECT FROM pg_attribute WHERE attrelid = target.attrelid AND attname = 'published_event_id')
    AND to_regclass('sealane_outbox_state') IS NOT NULL
FROM pg_attribute target WHERE attrelid = 'sealane_outbox'::regclass AND attname = 'target'`, indexNames())
	if len(found) == 0 {
		return form{}, cmp.Or(err, errNoTable)
	}
	return found[0], nil
}

// enlist counts a relay among those of the table, unless its identity is empty, and reports whether the table is then
// contested.
func (d *Database) enlist(ctx context.Context, f form) (contested bool, err error) {
	contested, err = d.othersAnnounced(ctx, f.relay.home)
	if err != nil || !f.Lists {
		return contested, err
	}
	// A namespace stays listed after its relays have stopped. Otherwise a relay would take the rows that were meant for
	// another while that one restarts.
	var listed []string
	relays, err := query[struct{ Namespace string }](ctx, d,
		`SELECT namespace FROM `+f.list()+` WHERE isfinite(seen_at)`)
	for _, r := range relays {
		listed = append(listed, r.Namespace)
	}
	for _, namespace := range f.relay.namespaces() {
		if err == nil && namespace != "" && !slices.Contains(listed, namespace) {
			_, err = d.exec(ctx, `
INSERT INTO `+f.list()+` (namespace) VALUES ($1) ON CONFLICT (namespace) DO UPDATE SET seen_at = now()`, namespace)
			listed = append(listed, namespace)
		}
	}
	homes := slices.DeleteFunc(listed, func(n string) bool { return n == AllNamespaces })
	return contested || len(homes) > 1, err
}

// announce takes a shared advisory lock that stands for a relay's namespace, for as long as the session lasts. A table
// of an earlier release has no list of relays, and that of a table which was just migrated is incomplete.
const announce = `SELECT pg_advisory_lock_shared(to_regclass('sealane_outbox')::oid::int, hashtext($1))`

// othersAnnounced reports whether the running relays and home, unless it is empty, have two namespaces between them.
func (d *Database) othersAnnounced(ctx context.Context, home string) (bool, error) {
	found, err := query[struct{ Key uint32 }](ctx, d, `
SELECT objid FROM pg_locks JOIN pg_database d ON d.oid = database
WHERE locktype = 'advisory' AND datname = current_database() AND classid = 'sealane_outbox'::regclass
UNION SELECT hashtext($1)::oid WHERE $1 <> ''`, home)
	return len(found) > 1, err
}

// survey reads the table's form for a relay, and decides whether the relay may use the table. Once it has seen another
// namespace's relay, that counts until it stops.
func (r *Relay) survey(ctx context.Context, self identity) (form, error) {
	last := r.lastForm.Load()
	f, err := r.db.readForm(ctx)
	if err != nil {
		return f, err
	}
	f.relay = self
	f.self, err = r.cluster.check(ctx, &sealanev1.CheckOutboxRequest{})
	switch {
	case err != nil:
		// The last verdict stands, but no challenge is answered for a cluster that may be lost.
		r.warn(ctx, "outbox relay cannot reach Sealane; retrying", "error", describe(err))
		return *last, nil
	case f.Current:
		wasAdmitted := last.admitted && last.self.ClusterId == f.self.ClusterId
		if f.refusal, err = r.admit(ctx, f, wasAdmitted); err != nil {
			return f, err
		}
	}
	f.admitted = f.refusal == ""
	if f.admitted {
		f.contested, err = r.db.enlist(ctx, f)
	}
	f.contested = f.contested || last.contested
	return f, err
}

// unnamed returns the namespace of the rows that name none, or "" if that is in doubt.
func (f form) unnamed() string {
	if f.Recorded == "" && !f.contested {
		return f.relay.home
	}
	return f.Recorded
}

// shares returns the parts of the table that a relay serves.
func (f form) shares() (shares []share) {
	self, owner := f.relay, f.unnamed()
	serves := owner == self.home || owner != "" && self.all
	if !f.Migrated {
		if serves {
			shares = append(shares, share{source: visible})
		}
		return shares
	}
	if serves {
		shares = append(shares, share{source: visible, owner: owner}, share{source: hidden, prefix: "/", owner: owner})
	}
	own := share{source: hidden, owner: owner}
	if !self.all {
		own.prefix = self.home + "/"
	}
	if f.Current {
		shares = append(shares, changesShare)
	}
	return append(shares, own)
}

// showPresence notes in the list that a relay is still running. The list is the only evidence of that which also works
// through a connection pooler.
func (d *Database) showPresence(ctx context.Context, f form) error {
	_, err := d.exec(ctx, `
UPDATE `+f.list()+` SET seen_at = now()
WHERE namespace = ANY ($1) AND seen_at < now() - interval '10 seconds'`, f.relay.namespaces())
	return err
}

// unserved returns the condition for a row whose namespace has never had a relay, or has had none for a minute of the
// row's life. The minute allows for a restart. $1 is the recorded namespace. PostgreSQL evaluates the first part only
// once, and so reads no row while a relay of all namespaces is running.
func (f form) unserved() string {
	return `
NOT EXISTS (SELECT FROM ` + f.list() + ` r WHERE r.namespace = '*' AND seen_at > now() - interval '1 minute')
AND coalesce(namespace, $1) <> '' AND parked_at IS NULL AND NOT EXISTS (
  SELECT FROM ` + f.list() + ` r WHERE r.namespace IN ('*', coalesce(sealane_outbox.namespace, $1))
  AND isfinite(seen_at) AND greatest(seen_at, created_at) > now() - interval '1 minute')`
}

// stranded says why rows wait although nothing has failed, and what to do. It returns "" if there is no such reason.
func (d *Database) stranded(ctx context.Context, f form) (string, error) {
	first := func(column, condition string, args ...any) ([]struct{ Name string }, error) {
		return query[struct{ Name string }](ctx, d, `
SELECT `+column+` FROM sealane_outbox WHERE `+keyed+` AND `+noChange+` AND `+condition+`
UNION ALL SELECT `+column+` FROM sealane_outbox WHERE `+unkeyed+` AND `+condition+` LIMIT 1`, args...)
	}
	if f.contested && f.Recorded == "" {
		found, err := first(`id::text`, f.namespaceColumn()+` IS NULL`)
		if err != nil || len(found) > 0 {
			return "rows without a namespace wait, because relays of several namespaces have used the table; " +
				"set their column namespace, or give them all to one with `sealane outbox init --namespace NAME`", err
		}
	}
	if f.Lists {
		found, err := first(`coalesce(namespace, $1)`, f.unserved(), f.Recorded)
		if err != nil {
			return "", err
		}
		if len(found) > 0 {
			return fmt.Sprintf("rows wait because no relay serves their namespace, such as %q; "+
				"run a relay with the namespace '*' (outbox-namespace on a node), or correct their column namespace",
				found[0].Name), nil
		}
	}
	if !f.Current {
		return outdated, nil
	}
	if !f.Indexed {
		return "the table lacks indexes, which slows the relay; `sealane outbox init` builds them", nil
	}
	return "", nil
}
