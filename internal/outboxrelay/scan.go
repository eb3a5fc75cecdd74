package outboxrelay

import "context"

// The predicates of the indexes of unpublished rows.
const (
	keyed   = `published_at IS NULL AND ordering_key <> ''`
	unkeyed = `published_at IS NULL AND ordering_key = '' AND parked_at IS NULL`
)

// runRows is the most rows of one ordering key in a batch. They share the two database commits that a batch costs.
const runRows = 50

// source is the SQL that finds either the rows that relays of release 0.13 see, or those that are hidden from them.
// Each has its own indexes. The rows of a stream can thus be in these queues:
//
//	stream/orders       visible: no namespace, and no deliver_at or expire_at
//	/stream/orders      hidden: no namespace, but a time
//	acme/stream/orders  hidden: a namespace
type source struct {
	rows  string // the condition that selects them
	queue string // the name of a row's queue
}

var (
	visible = source{rows: `target IS NOT NULL`, queue: `target`}
	hidden  = source{
		rows:  `target IS NULL`,
		queue: `(coalesce(namespace, '') || '/' || coalesce('stream/' || stream, 'destination/' || destination))`,
	}
)

// from returns the FROM and WHERE clauses for the source's rows that meet a predicate, and whose queue's name meets a
// comparison.
func (s source) from(predicate, comparison string) string {
	return ` FROM sealane_outbox WHERE ` + s.rows + ` AND ` + predicate + ` AND ` + s.queue + ` ` + comparison
}

// queues lists the queues whose names begin with a prefix. The recursion skips through the index from one value to the
// next, where DISTINCT would read the whole backlog.
func (d *Database) queues(ctx context.Context, s source, prefix string) ([]struct{ Name string }, error) {
	if s == changesShare.source {
		return query[struct{ Name string }](ctx, d, `SELECT target`+s.from(keyed, `= ''`)+` LIMIT 1`)
	}
	next := func(predicate string) string {
		return `(SELECT ` + s.queue + s.from(predicate, `> name`) + ` ORDER BY 1 LIMIT 1)`
	}
	return query[struct{ Name string }](ctx, d, `
WITH RECURSIVE queues(name) AS (
  SELECT $1::text COLLATE "C"
  UNION ALL
  SELECT least(`+next(keyed)+`, `+next(unkeyed)+`) FROM queues WHERE starts_with(name, $1))
SELECT name FROM queues WHERE name <> $1 AND starts_with(name, $1)`, prefix)
}

// pages says what one scan reads of each of several queues.
type pages struct {
	names  []string
	limits []int
	after  []string // the ordering key after which a scan of keys begins, escaped by escapedKey
	// shared has the target, such as stream/orders, of each queue whose namespace is also that of the rows which name
	// none, and is empty for other queues. An ordering key spans all queues of such a target.
	shared []string
}

// candidate is an unpublished row without its content.
type candidate struct {
	Page   int // the index of its queue in the pages
	ID     string
	Key    string // the ordering key, escaped by escapedKey
	Bytes  int64
	Tried  bool
	Parked bool
	Ready  bool // not parked, claimed or waiting for its next try
}

// The table keeps the next_try_at of a row with versions or a lost_id 1,000 years ahead, which hides it from relays of
// release 0.14. These are the values that stand for -infinity and now() there.
const (
	versionsUntried = `'epoch'::timestamptz + interval '8766000h'`
	versionsNow     = `now() + interval '8766000h'`
)

// due returns the condition for a row whose next try may begin. A relay that has not seen the column versions yet
// would not read it, and so leaves those rows alone. Until the cluster's upgrade they get one try, which says why they
// wait.
func (f form) due() string {
	latest := since(f.self.Upgraded, versionsNow, versionsUntried)
	withVersions := since(f.Current, `next_try_at BETWEEN `+versionsUntried+` AND `+latest, `false`)
	return `(next_try_at <= now() OR ` + withVersions + `)`
}

func (f form) candidateColumns() string {
	return `n - 1, id, ` + escapedKey + `, ` + since(f.Current, `versions_bytes`, `0`) + ` +
  octet_length(payload) + octet_length(attributes::text) + octet_length(headers::text) + 1024,
  next_try_at NOT IN ('-infinity', ` + versionsUntried + `), parked_at IS NOT NULL, parked_at IS NULL AND ` + f.due()
}

// scanUnkeyed finds due rows without an ordering key, and returns the runs of each page. Each row is a run of its own.
// First tries and retries, with and without versions, each have the page's limit, so that no kind holds back another.
func (d *Database) scanUnkeyed(ctx context.Context, f form, s source, p pages) ([][]run, error) {
	due := func(condition string) string {
		return `(SELECT *` + s.from(unkeyed, `= name`) + ` AND ` + condition + ` ORDER BY next_try_at, seq LIMIT size)`
	}
	found, err := query[candidate](ctx, d, `
SELECT `+f.candidateColumns()+` FROM unnest($1::text[], $2::int[]) WITH ORDINALITY page(name, size, n), LATERAL (
  `+due(`next_try_at = '-infinity'`)+`
  UNION ALL `+due(`next_try_at > '-infinity' AND next_try_at <= now()`)+`
  UNION ALL `+due(`next_try_at = `+versionsUntried)+`
  UNION ALL `+due(`next_try_at > `+versionsUntried+` AND next_try_at <= `+versionsNow)+`) due`, p.names, p.limits)
	return groupRuns(found, len(p.names)), err
}

// scanKeys finds the first unpublished rows of each page's ordering keys, as one run per key. Its cost does not depend
// on how many more rows wait behind those. A row is not ready while an earlier one of its key is in another queue.
func (d *Database) scanKeys(ctx context.Context, f form, part share, p pages) ([][]run, error) {
	s := part.source
	first := func(other source, queue string) string {
		return `(SELECT seq` + other.from(keyed, `= `+queue) + ` AND name <> ` + queue +
			` AND ordering_key = key ORDER BY seq LIMIT 1)`
	}
	firstElsewhere := first(visible, `shared`)
	if f.Migrated {
		firstElsewhere += `, ` + first(hidden, `'/' || shared`) + `, ` + first(hidden, `owner || '/' || shared`)
	}
	const cursor = `convert_from(decode(after, 'escape'), getdatabaseencoding()) COLLATE "C"`
	found, err := query[candidate](ctx, d, `
SELECT `+f.candidateColumns()+` AND (shared = '' OR least(`+firstElsewhere+`) < run.seq IS NOT TRUE)
FROM unnest($1::text[], $2::int[], $3::text[], $4::text[]) WITH ORDINALITY page(name, size, after, shared, n),
(SELECT $6::text AS owner) relay,
LATERAL (
  WITH RECURSIVE keys(key) AS (
    SELECT `+cursor+`
    UNION ALL
    SELECT (SELECT ordering_key`+s.from(keyed, `= name`)+` AND ordering_key > key ORDER BY ordering_key LIMIT 1)
    FROM keys WHERE key IS NOT NULL)
  SELECT key, count(*) OVER () AS found FROM (SELECT key FROM keys WHERE key > `+cursor+` LIMIT size) first) keys,
LATERAL (SELECT *`+s.from(keyed, `= name`)+` AND ordering_key = key ORDER BY seq LIMIT least(size / found, $5)) run
ORDER BY n, ordering_key, seq`, p.names, p.limits, p.after, p.shared, runRows, part.owner)
	return groupRuns(found, len(p.names)), err
}

// run is consecutive rows of one ordering key, starting with the key's first unpublished row.
type run []candidate

func groupRuns(found []candidate, pages int) [][]run {
	byPage := make([][]run, pages)
	for _, c := range found {
		runs := byPage[c.Page]
		if last := len(runs) - 1; last >= 0 && c.Key != "" && c.Key == runs[last][0].Key {
			runs[last] = append(runs[last], c)
		} else {
			byPage[c.Page] = append(runs, run{c})
		}
	}
	return byPage
}
