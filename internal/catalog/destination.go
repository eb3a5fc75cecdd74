package catalog

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/record"
)

// Destination is the definition that a client applies. The control group stores it as JSON, with struct fields in order
// and no maps, so that equal definitions have equal bytes.
type Destination struct {
	Name              string             `json:"name"`
	HTTP              *HTTPTarget        `json:"http,omitempty"`
	Retry             policy.Retry       `json:"retry"`
	Uncertainty       policy.Uncertainty `json:"uncertainty"`
	Probe             *Probe             `json:"probe,omitempty"`
	Lane              LaneLimits         `json:"lane"`
	Circuit           policy.Circuit     `json:"circuit"`
	Retention         time.Duration      `json:"retention"`
	IdempotencyWindow time.Duration      `json:"idempotency_window"`
	DeadLetter        DeadLetter         `json:"dead_letter"`
	// Target replaces HTTP and Probe, which are the form in which apply version 7 stores a webhook. AdapterTarget reads
	// either form.
	Target *Target `json:"target,omitempty"`
	// PayloadRetention is how long a delivered message keeps its payload; 0 means as long as the message is kept.
	PayloadRetention time.Duration `json:"payload_retention,omitempty"`

	// Description and all fields below it need at least apply version 9.
	Description string     `json:"description,omitempty"`
	Labels      Labels     `json:"labels,omitempty"`
	Subscribe   *Subscribe `json:"subscribe,omitempty"`
	// Profile names the set of defaults from which the API layer filled in the fields that SetByProfile lists.
	Profile      string   `json:"profile,omitempty"`
	SetByProfile []string `json:"set_by_profile,omitempty"`
	// Defaults are the platform's endpoint_defaults as the API layer encodes them. An endpoint keeps its own copy, so
	// that editing the endpoint does not apply newer defaults to it.
	Defaults []byte `json:"defaults,omitempty"`
	// FollowNewest moves waiting messages and replays to this version while it is the newest.
	FollowNewest bool `json:"follow_newest,omitempty"`
	// SwitchedOff refuses new messages and holds the waiting ones. It needs apply version 11.
	SwitchedOff bool `json:"switched_off,omitempty"`
	// OffByPlatform keeps a customer from switching the destination on. It needs apply version 15.
	OffByPlatform bool `json:"off_by_platform,omitempty"`
	// Written lists the policies and timeouts that the user has set, for the shards and for the nodes of release 0.14.
	// It needs apply version 13.
	Written []string `json:"set_by_endpoint,omitempty"`
	// RecordsWritten says that Written is complete. Before apply version 14 only an endpoint had it, and only in part.
	RecordsWritten bool `json:"records_written,omitempty"`
	// Given is the definition as its user gave it, without its secrets, as the API layer encodes it. All other fields
	// are resolved from Given and Defaults. It needs apply version 15.
	Given []byte `json:"given,omitempty"`
}

// HTTPTarget is a webhook. Secrets are references, never values.
type HTTPTarget struct {
	URL     string        `json:"url"`
	Timeout time.Duration `json:"timeout"`
	Headers []Header      `json:"headers,omitempty"` // sorted by name
	// StatusVerdicts is VerdictsReceiver or VerdictsStrict. With VerdictsStrict, every 5xx response is an UNKNOWN
	// outcome by default.
	StatusVerdicts string `json:"status_verdicts"`
	// TLSPin is "sha256/" and the base64 hash of the public key that the receiver must present, or empty for no pin.
	TLSPin         string      `json:"tls_pin,omitempty"`
	SigningSecrets []SecretRef `json:"signing_secrets,omitempty"`
	// SecretHeaders are sorted by name.
	SecretHeaders []SecretHeader `json:"secret_headers,omitempty"`
	// HeadersAsTyped keeps header names from being made canonical. It needs apply version 12.
	HeadersAsTyped bool `json:"headers_as_typed,omitempty"`
}

// Header is one fixed header of a target.
type Header struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// SecretHeader is a header of a target whose value is a secret.
type SecretHeader struct {
	Name  string    `json:"name"`
	Value SecretRef `json:"value"`
}

// SecretRef says where the sending node finds a secret. Exactly one field is set.
type SecretRef struct {
	Env  string `json:"env,omitempty"`
	File string `json:"file,omitempty"`
	// Encrypted is the secret itself, encrypted with a cluster key.
	Encrypted string `json:"encrypted,omitempty"`
}

// One reports whether exactly one field is set.
func (r SecretRef) One() bool {
	set := 0
	for _, s := range [...]string{r.Env, r.File, r.Encrypted} {
		if s != "" {
			set++
		}
	}
	return set == 1
}

// Probe configures a request that asks the receiver what it knows about a webhook ID.
type Probe struct {
	URL                   string   `json:"url"`
	Found                 []uint32 `json:"found"`
	Absent                []uint32 `json:"absent,omitempty"`
	AbsentIsAuthoritative bool     `json:"absent_is_authoritative,omitempty"`
	// InFlightBound is how long a request may still take effect after its sender has abandoned it.
	InFlightBound time.Duration `json:"in_flight_bound"`
}

// LaneLimits limit a destination's rate, concurrency and backlog. Rate and concurrency are split evenly over the
// destination's lanes.
type LaneLimits struct {
	MaxInFlight     uint32 `json:"max_in_flight"`
	RatePerSecond   uint32 `json:"rate_per_second"` // 0: no limit per second
	Spread          uint32 `json:"spread"`
	MaxPending      uint64 `json:"max_pending"`
	MaxPendingBytes uint64 `json:"max_pending_bytes"`
	// MaxBytesInFlight bounds the payload bytes of requests in flight.
	MaxBytesInFlight uint64 `json:"max_bytes_in_flight"`
	// RatePerMinute is an alternative to RatePerSecond; at most one of the two is set. It needs apply version 9.
	RatePerMinute uint32 `json:"rate_per_minute,omitempty"`
}

// DeadLetter says how long dead letters are kept and where they are exported.
type DeadLetter struct {
	Retention time.Duration `json:"retention"`
	Export    string        `json:"export,omitempty"`
	// ExportAttempts is the number of refused attempts after which an export fails. Zero means no limit.
	ExportAttempts uint32 `json:"export_attempts,omitempty"`
	// ExportExpired exports expired messages too. It needs apply version 12.
	ExportExpired bool `json:"export_expired,omitempty"`
}

// Version is one version of a destination as the control group recorded it. Only Reencrypt changes it.
type Version struct {
	Namespace string       `json:"namespace"`
	Version   uint64       `json:"version"`
	CreatedAt policy.Time  `json:"created_at"`
	CreatedBy string       `json:"created_by,omitempty"`
	Party     record.Party `json:"party,omitempty"` // of CreatedBy
	Deleted   bool         `json:"deleted,omitempty"`
	Spec      Destination  `json:"spec"`
	// Reason and Request are copied from the Edit that made the version, if there was an Edit.
	Reason  string `json:"reason,omitempty"`
	Request string `json:"request,omitempty"`
	// Operation is the ID of the operation that made this Deleted version. It is empty before apply version 9, and if
	// no operation made the version.
	Operation string `json:"operation,omitempty"`
	// Home is the internal name of the stream whose shard also holds this endpoint's lane. If Home is empty, the
	// destination is placed by its own name; see Version.ShardOf. All versions of a destination have the same Home,
	// because messages cannot move between shards.
	Home string `json:"home,omitempty"`
	// Shards has the shard of each slot, for a definition that was created after shards were added to the cluster, or
	// that avoids a failed shard. It too is the same in all versions.
	Shards []uint16 `json:"shards,omitempty"`
	// FirstAt is when the destination was created, or 0 if this version does not record that; see FirstAppliedAt.
	FirstAt policy.Time `json:"first_at,omitempty"`
}

// Defaults for the fields that a definition leaves out.
const (
	DefaultTimeout           = 15 * time.Second
	DefaultMaxInFlight       = 32
	DefaultMaxPending        = 1_000_000
	DefaultMaxPendingBytes   = 10 << 30
	DefaultBytesInFlight     = 64 << 20
	DefaultRetention         = 7 * 24 * time.Hour
	DefaultDeadLetterKeep    = 30 * 24 * time.Hour
	DefaultIdempotencyWindow = 24 * time.Hour
	VerdictsReceiver         = "receiver"
	VerdictsStrict           = "strict"
)

// WithDefaults returns the definition with every unset field filled in. It is idempotent.
func (d Destination) WithDefaults() Destination {
	if d.HTTP != nil {
		h := *d.HTTP
		setDefault(&h.Timeout, DefaultTimeout)
		setDefault(&h.StatusVerdicts, VerdictsReceiver)
		d.HTTP = &h
	}
	d.Retry = retryDefaults(d.Retry)
	c := policy.DefaultCircuit()
	setDefault(&d.Circuit.FailureThreshold, c.FailureThreshold)
	setDefault(&d.Circuit.OpenFor, c.OpenFor)
	setDefault(&d.Circuit.MaxOpenFor, max(c.MaxOpenFor, d.Circuit.OpenFor))
	setDefault(&d.Circuit.HalfOpenSuccesses, c.HalfOpenSuccesses)
	setDefault(&d.Circuit.TrialTimeout, c.TrialTimeout)
	setDefault(&d.Lane.MaxInFlight, DefaultMaxInFlight)
	setDefault(&d.Lane.Spread, 1)
	setDefault(&d.Lane.MaxPending, DefaultMaxPending)
	setDefault(&d.Lane.MaxPendingBytes, DefaultMaxPendingBytes)
	setDefault(&d.Lane.MaxBytesInFlight, DefaultBytesInFlight)
	if d.Probe != nil {
		p := *d.Probe
		setDefault(&p.InFlightBound, policy.DefaultInFlightBound)
		d.Probe = &p
	}
	setDefault(&d.Retention, DefaultRetention)
	setDefault(&d.IdempotencyWindow, DefaultIdempotencyWindow)
	setDefault(&d.DeadLetter.Retention, DefaultDeadLetterKeep)
	return d
}

// WithReceiverDefaults is WithDefaults for a destination that sends to a receiver, unlike a stream or a consumer group.
// Its messages must outlast an outage, so it gets the standard retry preset and an adaptive circuit breaker. Call it
// before any other defaults are filled in.
func (d Destination) WithReceiverDefaults() Destination {
	d.Retry.Preset = policy.PresetStandard
	c := &d.Circuit
	if c.OpenFor == 0 {
		c.Adaptive = true
		c.OpenFor = min(policy.DefaultCircuit().OpenFor, c.MaxOpenFor) // if MaxOpenFor is 0, WithDefaults sets both
	}
	d = d.WithDefaults()
	if u := &d.Uncertainty; u.OnUncertain == policy.UncertainRetry && u.AcceptDuplicates {
		setDefault(&u.MaxRetries, min(max(d.Retry.MaxAttempts-1, 1), policy.MaxUncertainRetries))
	}
	return d
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// retryDefaults fills in the number of attempts, the backoff and the lifetime. An explicit initial backoff of zero
// would look unset here, so the API layer passes it as a schedule with a wait of zero, which has the same effect.
func retryDefaults(r policy.Retry) policy.Retry {
	def := policy.DefaultRetry()
	if r.Preset == policy.PresetStandard {
		standard := policy.StandardRetry()
		def.MaxAttempts = standard.MaxAttempts
		if len(r.Schedule) == 0 && r.InitialBackoff == 0 && r.Multiplier == 0 {
			longest := cmp.Or(r.MaxBackoff, policy.MaxBackoffLimit)
			for _, wait := range standard.Schedule {
				r.Schedule = append(r.Schedule, min(wait, longest))
			}
		}
	}
	setDefault(&r.MaxAttempts, def.MaxAttempts)
	setDefault(&r.MaxBackoff, def.MaxBackoff)
	setDefault(&r.Multiplier, def.Multiplier)
	setDefault(&r.Lifetime, def.Lifetime)
	if len(r.Schedule) == 0 {
		setDefault(&r.InitialBackoff, min(def.InitialBackoff, r.MaxBackoff))
	}
	return r
}

// Validate returns every problem of a definition, in the order of the fields. The defaults must already be filled in.
// shards is the cluster's number of shards, which bounds lane.spread.
func (d Destination) Validate(shards uint32) []policy.Problem {
	v := validator{}
	v.check(ValidObjectName(d.Name), "name", "must have "+ObjectNameRule)
	v.check(d.HTTP != nil || d.Target != nil, "http", "is required, or one of kafka, nats, redis, grpc, sqs and stream")
	if d.Target != nil {
		v.target(&d)
	}
	if d.HTTP != nil {
		v.http(d.HTTP)
	}
	v.add(d.Retry.Validate())
	v.add(d.Uncertainty.Validate())
	if d.HTTP != nil {
		v.add(policy.ValidateTogether(d.Retry, d.Uncertainty, d.HTTP.Timeout))
	}
	if d.Probe != nil {
		v.probe(d.Probe)
	}
	v.lane(d.Lane, shards)
	v.add(d.Circuit.Validate())
	v.between("retention", d.Retention, time.Minute, MaxRetention)
	v.check(d.PayloadRetention == 0 || d.PayloadRetention >= time.Second && d.PayloadRetention <= d.Retention,
		"payload_retention", fmt.Sprintf("must be from 1s to retention, which is %s", d.Retention))
	v.between("idempotency_window", d.IdempotencyWindow, MinIdempotencyWindow, MaxRetention)
	v.between("dead_letter.retention", d.DeadLetter.Retention, time.Minute, MaxRetention)
	export := d.DeadLetter.Export
	// The export destination may be the internal name of a stream, which ends with a colon.
	v.check(export == "" || ValidObjectName(strings.TrimSuffix(export, ":")),
		"dead_letter.export.destination", "must be a destination name")
	v.check(export == "" || export != d.Name, "dead_letter.export.destination", "must not be the destination itself")
	v.check(d.DeadLetter.ExportAttempts <= policy.MaxExportAttempts, "dead_letter.export.max_attempts",
		fmt.Sprintf("must be at most %d", policy.MaxExportAttempts))
	return v.problems
}

func (v *validator) lane(l LaneLimits, shards uint32) {
	v.check(l.MaxInFlight >= 1 && l.MaxInFlight <= MaxInFlight, "lane.max_in_flight",
		fmt.Sprintf("must be from 1 to %d", MaxInFlight))
	v.check(l.RatePerSecond <= MaxRatePerSecond, "lane.rate_per_second",
		fmt.Sprintf("must be at most %d", MaxRatePerSecond))
	v.check(l.Spread >= 1 && l.Spread <= min(shards, MaxSpread), "lane.spread",
		fmt.Sprintf("must be from 1 to the number of shards, %d", min(shards, MaxSpread)))
	v.check(l.MaxPending >= 1 && l.MaxPending <= MaxPending, "lane.max_pending",
		fmt.Sprintf("must be from 1 to %d", MaxPending))
	v.check(l.MaxPendingBytes >= 1, "lane.max_pending_bytes", "must be at least 1")
	v.check(l.MaxBytesInFlight >= 1, "lane.max_bytes_in_flight", "must be at least 1")
	v.check(l.MaxInFlight >= l.Spread, "lane.max_in_flight", "must be at least lane.spread, it is split over the slots")
	v.check(l.RatePerSecond == 0 || l.RatePerSecond >= l.Spread, "lane.rate_per_second",
		"must be 0 or at least lane.spread; lane.rate_per_minute can be lower")
	v.check(l.RatePerMinute <= MaxRatePerMinute, "lane.rate_per_minute",
		fmt.Sprintf("must be at most %d", MaxRatePerMinute))
	v.check(l.RatePerMinute == 0 || l.RatePerSecond == 0, "lane.rate_per_minute", "excludes lane.rate_per_second")
}

// checkRules refuses a definition that uses a field of apply version 8 or 9 while the cluster is at an older version.
// Fields of later versions need no check here: the API refuses every field that internal/contract/newfields lists until
// the cluster has reached that field's version.
func (d *Destination) checkRules(version rules.Version) error {
	if d.Target != nil && !version.Has(rules.AdapterTargets) {
		return fmt.Errorf("%w: the target needs apply version %d", ErrUpgradeRequired, rules.AdapterTargets)
	}
	if policy.UsesOutageRules(d.Retry, d.Circuit) && !version.Has(rules.OutagePolicies) {
		return fmt.Errorf("%w: the retry and circuit policies need apply version %d", ErrUpgradeRequired,
			rules.OutagePolicies)
	}
	if field := d.Circuit.HealthField(); field != "" && !version.Has(rules.DestinationHealth) {
		return fmt.Errorf("%w: %s needs apply version %d", ErrUpgradeRequired, field, rules.DestinationHealth)
	}
	if d.Lane.RatePerMinute != 0 && !version.Has(rules.SlowRates) {
		return fmt.Errorf("%w: lane.rate_per_minute needs apply version %d", ErrUpgradeRequired, rules.SlowRates)
	}
	if d.PayloadRetention != 0 && !version.Has(rules.PayloadRetention) {
		return fmt.Errorf("%w: payload_retention needs apply version %d", ErrUpgradeRequired, rules.PayloadRetention)
	}
	return nil
}
