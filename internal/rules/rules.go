// Package rules lists every way in which applying the log differs between apply versions.
//
// Replicas agree only if they apply an entry by the same rules, so the rules are selected by the version in a Raft
// group's replicated state, never by the binary. Apply code asks for a rule by name and does not compare numbers. The
// rules of a released version never change, bugs included; the newest version may change until it is released.
package rules

// Version is the apply version of one Raft group. Zero, as read from a state that stores none, means Oldest.
type Version uint32

const (
	// Oldest is the version of the first release, and of every group that was never raised.
	Oldest Version = 7
	// Newest is the highest version that this build can apply.
	Newest Version = 15
	// Floor is the version of the previous release. A node serves only at the floor or above, so outside apply only the
	// rules of the newest version need to be asked for.
	Floor = Newest - 1
)

// Rule is one difference in what apply computes. Its value is the first version that has it.
type Rule Version

// Rules of version 8, which is release 0.8.
const (
	// OptionalFields lets a shard record carry tagged fields, so that a new field needs no new record format.
	OptionalFields Rule = 8
	// ReplayKeepsKeyOrder replays messages in their original order within each ordering key, however they are selected.
	ReplayKeepsKeyOrder Rule = 8
	// OrderMarkSurvivesCancel passes the flag order_after_unknown on to the next message of an ordering key, when the
	// message that has the flag ends without being sent.
	OrderMarkSurvivesCancel Rule = 8
	// LanesDropUnusedTargets removes a target from its lane's record once nothing refers to it.
	LanesDropUnusedTargets Rule = 8
	// CancellationsStayInNamespace counts cancelled operations against their namespace's history, not the cluster's.
	CancellationsStayInNamespace Rule = 8
	// MembersSupportVersion refuses to register a node that cannot apply the cluster's version.
	MembersSupportVersion Rule = 8
	// MaintenanceOperations adds the cluster operations that upgrade a cluster and repair a replica.
	MaintenanceOperations Rule = 8
	// AdapterTargets lets a destination name any adapter kind with an opaque specification.
	AdapterTargets Rule = 8
	// DestinationRemoval lets close_lane delete its destination, and reopens closed lanes when the name is used again.
	DestinationRemoval Rule = 8
	// OutagePolicies adds retry presets, circuits that count server errors, and circuits that stay open longer the
	// longer an outage has lasted.
	OutagePolicies Rule = 8
	// MessagesFailOnce counts only a generation's first refusal towards opening the circuit, so that one bad message
	// cannot open it, and spaces that message's retries.
	MessagesFailOnce Rule = 8
	// EarlyTrials lets a shard's leader send a trial before an open circuit's wait is over, when it has a reason to
	// expect success.
	EarlyTrials Rule = 8
	// ZeroRetryAfter pauses a lane only briefly when the receiver throttles it with a Retry-After of zero.
	ZeroRetryAfter Rule = 8
	// LiveCredentials sends with the credentials of the newest version that has the same target.
	LiveCredentials Rule = 8
	// OrderedAtLeastOnce accepts ordering keys together with accept_duplicates. If a message is delivered while an
	// earlier attempt of it may still arrive, the key's next message is marked as possibly out of order.
	OrderedAtLeastOnce Rule = 8
	// ResourceIdentities stores with a lane's target the identity of the broker's topic or stream that it first
	// reached, so that a deleted and recreated one can be noticed.
	ResourceIdentities Rule = 8
	// Onboarding stores API keys and audited namespaces, and lets an edit of a destination state the number of the
	// version that it creates.
	Onboarding Rule = 8
	// Streams adds streams, subscriptions and the operations on them.
	Streams Rule = 8
	// MessageLookups stores the data needed to look a message up by its idempotency key and by its time of acceptance.
	MessageLookups Rule = 8
)

// Rules of version 9, which is release 0.9.
const (
	// DefinitionCleanup removes old versions and erases deleted definitions, which then stop counting towards the limit
	// on the number of definitions.
	DefinitionCleanup Rule = 9
	// DestinationHealth records how long a lane has failed, disables it, and keeps the notifications about it that are
	// not published yet.
	DestinationHealth Rule = 9
	// ThrottlePacing pauses a lane briefly when the receiver throttles it without a Retry-After, and longer only while
	// no delivery succeeds.
	ThrottlePacing Rule = 9
	// SlowRates adds a delivery rate limit that is given per minute.
	SlowRates Rule = 9
	// KeyQueueStart records that nothing waits before the head of an ordering key, so that the key's next message is
	// found at once.
	KeyQueueStart Rule = 9
	// UnleasedIsUnread treats a consumer group's messages that were never leased like unread entries: a seek may drop
	// them, and a new retry policy applies to them.
	UnleasedIsUnread Rule = 9
	// GuardedChanges refuses a change that would let retention remove unread entries, unless the proposing node has
	// checked for that loss. It also makes retention adjust to a change of a stream's subscriptions only after a delay.
	GuardedChanges Rule = 9
	// StreamRetention adds retention by age and trim_settled, and counts a trimmed entry as dropped unread only if the
	// subscription's filter selects it.
	StreamRetention Rule = 9
	// PayloadRetention removes the payloads of delivered messages before the messages themselves.
	PayloadRetention Rule = 9
	// LeaseRecords stores a consumer group's first deliveries as one record per read, and lets each of its messages
	// share the payload of its stream entry.
	LeaseRecords Rule = 9
	// GroupFailures spares a consumer group's messages the retries that an outage or another message's crash would cost
	// them. It also adds the delay of a nack, and bounds the ledger of a message that is retried without limit.
	GroupFailures Rule = 9
	// Platform adds the labels, quotas and deletion of namespaces, and capitals in their names and those of
	// destinations.
	Platform Rule = 9
	// ResourceObservations stores with a lane's target the limitations of its broker, and lets the recorded identity of
	// its topic or stream change as long as the data is the same.
	ResourceObservations Rule = 9
	// GroupStatus records the names of a consumer group's consumers, and lists its waiting messages by age.
	GroupStatus Rule = 9
	// Endpoints lets a destination own a push subscription and have a description, labels and a profile.
	Endpoints Rule = 9
	// AttributeChoices lets a filter list several values for an attribute.
	AttributeChoices Rule = 9
	// LaneOrMessage lets an adapter state that a refusal may concern either the whole lane or only this message, as a
	// webhook's 404 may.
	LaneOrMessage Rule = 9
	// FollowNewest moves waiting messages and replays to the newest version of a destination that asks for it.
	FollowNewest Rule = 9
	// EntryErasure adds the operation that erases an entry with its messages, and lets a purge count the purged
	// messages whose payloads may remain in a stream.
	EntryErasure Rule = 9
	// Recovery adds the operation that sends what a destination has missed.
	Recovery Rule = 9
	// QueuedOperations gives recovers and replays of one message a queue and a history of their own in each namespace.
	QueuedOperations Rule = 9
	// EventLookups lets a repeated publish return the first publish's event ID, and copies an entry's idempotency key
	// to the messages that push subscriptions create from it.
	EventLookups Rule = 9
)

// Rules of version 10, which is release 0.10.
const (
	// Zones records the zone of a node.
	Zones Rule = 10
	// ClockReset adds the operation that sets a Raft group's clock back, and stores what that operation needs: a
	// reschedule's deliver_at, and the original lifetime of a message with an ordering key that moves to another
	// destination version.
	ClockReset Rule = 10
	// OvertakenRegistrations ignores the registration of a node's process if a later process with the same data
	// directory is already recorded.
	OvertakenRegistrations Rule = 10
	// OffsetsSkipRestores lets a restored partition leave out the offsets that the old cluster may have used.
	OffsetsSkipRestores Rule = 10
	// BackupsKeepNotifications keeps the notifications that are published during a backup, so that a restore has them.
	BackupsKeepNotifications Rule = 10
	// ErasureDeadline records which erasures the nodes must remove from their files, and lets an urgent erasure ask for
	// that at once.
	ErasureDeadline Rule = 10
	// MemberKeys records the public key of each node, and the invitations of new ones.
	MemberKeys Rule = 10
	// KeyRotation adds the operation that encrypts the stored secrets again, in place.
	KeyRotation Rule = 10
	// LaneTallies counts the messages that each lane stores, and their bytes.
	LaneTallies Rule = 10
	// PlatformDefinition adds the platform's definition, each endpoint's copy of the platform's defaults, the operation
	// that updates those copies, and the record of what customers change in the portal.
	PlatformDefinition Rule = 10
	// RecoverOneMessage lets a recover name one message.
	RecoverOneMessage Rule = 10
	// LocalEndpoints places a new endpoint in the shard of its stream. There its messages share the entries' payloads,
	// and a publish may create the messages at once.
	LocalEndpoints Rule = 10
	// LabelTallies counts the bytes of metadata, such as attributes, that stream entries store beside their payloads.
	LabelTallies Rule = 10
	// DeletionEndsOperations lets the deletion of a namespace cancel an unfinished operation before it removes the
	// operation's queue of remaining items.
	DeletionEndsOperations Rule = 10
)

// Rules of version 11, which is release 0.11.
const (
	// MovedPayloads keeps the payload of a freed stream entry once, with a count of the messages that need it, where
	// earlier versions give each of those messages a copy.
	MovedPayloads Rule = 11
	// DistinctPlaceholders never records an erasure at the very time at which its entry was published. Equal times
	// identify the placeholders with which a restore fills the offsets of entries that its backup lacks.
	DistinctPlaceholders Rule = 11
	// Vouchers gives a new node a signed proof that it has joined, so that a member that missed the join need not
	// accept a node merely because it has the cluster key.
	Vouchers Rule = 11
	// EndedInvitations lets a withdrawal or a rotation of the cluster keys end invitations, keeps an expired invitation
	// on record if its token was redeemed but the node never joined, and checks the invitation when a node's
	// registration is applied.
	EndedInvitations Rule = 11
	// AdmissionWithPublish admits the first attempt of an endpoint's message in the log entry of the publish that makes
	// the message.
	AdmissionWithPublish Rule = 11
	// ShardIndex records the definitions of each shard and the shards of each namespace, and limits an operation on a
	// whole namespace to those shards.
	ShardIndex Rule = 11
	// Growth lets a running cluster get more shards and another number of replicas, and raises the limits on namespaces
	// and definitions.
	Growth Rule = 11
	// DeadLetterErrors keeps the whole error of a nack, lists each dead letter with its error and event type, and lets
	// operations select by those.
	DeadLetterErrors Rule = 11
	// CancelByFilter adds the operation that cancels waiting messages and unread entries.
	CancelByFilter Rule = 11
	// SwitchingOff lets a destination be switched off.
	SwitchingOff Rule = 11
	// GroupRates limits the rate at which a consumer group's messages are leased.
	GroupRates Rule = 11
)

// Rules of version 12, which is release 0.12.
const (
	// History counts the outcomes of each lane by the hour, and the usage of each namespace by the day.
	History Rule = 12
	// SetbacksDuringReset keeps the false time out of a lane's health when an attempt fails during a clock reset.
	SetbacksDuringReset Rule = 12
	// FramedStates sends a state to a replica or a backup in frames, for which it is read and compressed only once.
	FramedStates Rule = 12
	// ThrottledAttemptsCounted keeps only a count of the throttled attempts between a generation's first and newest.
	ThrottledAttemptsCounted Rule = 12
	// DeadLetterCauses lists each dead letter with its cause, and lets operations select one row of a count.
	DeadLetterCauses Rule = 12
	// ConfirmedPreviews lets an operation name a dry run, and then take no more than that has counted.
	ConfirmedPreviews Rule = 12
	// CancelUnrelayed lets a cancellation include the entries that wait in a stream for its destination.
	CancelUnrelayed Rule = 12
	// BoundedStreamSelections finds the dead letters of a stream with many groups in the index of its namespace, so
	// that one page of an operation does not read a page for every group.
	BoundedStreamSelections Rule = 12
	// AvoidedShards places a new definition outside the shards that its proposer knows to have failed.
	AvoidedShards Rule = 12
	// ReplayKeepsTimes gives a replay the deliver_at and expire_at of the generation that it repeats, and leaves out
	// what is past its expire_at unless an operator asks for it.
	ReplayKeepsTimes Rule = 12
	// ExpiredExports lets a destination export its expired generations like its dead letters.
	ExpiredExports Rule = 12
	// ExpiryKeepsLaneError records in an expired generation the failure of its lane that kept it from being sent.
	ExpiryKeepsLaneError Rule = 12
	// DeliveryOutlivesGeneration keeps the time of a delivery in its message when retention removes the delivered
	// generation before a resend.
	DeliveryOutlivesGeneration Rule = 12
)

// Rules of version 13, which is release 0.13.
const (
	// UnreadEntriesExpire counts the lifetime of a consumer group's message from the time at which its entry became
	// available to the group, where earlier versions count it from the first read.
	UnreadEntriesExpire Rule = 13
	// RefusalsOnSchedule makes a message under a retry preset wait for its schedule after a refusal that used no retry.
	// The head of an ordering key gets an extra attempt for each message behind it.
	RefusalsOnSchedule Rule = 13
	// RecoveryWakesRetries makes a target's waiting retries due when the target delivers again after an outage.
	RecoveryWakesRetries Rule = 13
	// BadEventsAreNoOutage lets a lane that has recovered become failing again within a day only if several messages
	// are held up.
	BadEventsAreNoOutage Rule = 13
	// QuickTrialAfterHold starts the doubling wait for a trial after a held attempt at 1 s, instead of at 30 s.
	QuickTrialAfterHold Rule = 13
	// AttemptTallies counts the bytes of the attempts that have records of their own, for each generation and lane.
	AttemptTallies Rule = 13
	// LogArchive lets the nodes archive their logs. An older node would neither keep its log for that, nor send it.
	LogArchive Rule = 13
	// CancelRestored lets a cancellation by filter take the messages that were restored from a backup.
	CancelRestored Rule = 13
	// Pauses lets an operator pause the cluster or a namespace, and lets a deleted namespace wait for its deletion.
	Pauses Rule = 13
	// Sweeps adds the operations that cancel or recover the messages of every destination.
	Sweeps Rule = 13
	// SeekMoves records where a seek has found each cursor.
	SeekMoves Rule = 13
	// PreviewsCountOnce lets all confirmations of one dry run together take no more than it has counted.
	PreviewsCountOnce Rule = 13
)

// Rules of version 14, which is release 0.14.
const (
	// FollowTarget moves waiting messages and replays to a newest version with another target, unless follow_newest is
	// written.
	FollowTarget Rule = 14
	// StableIDs records where the shard's log reached this version. Messages that are accepted after that keep their
	// webhook ID in a replay, unless webhook_id is written.
	StableIDs Rule = 14
	// ReceiverErrors records that a receiver answered with an error and may have acted, and marks the next request as
	// a possible duplicate.
	ReceiverErrors Rule = 14
	// LongRetryAfter honours a Retry-After up to the longest wait of a schedule, and not only up to max_backoff.
	LongRetryAfter Rule = 14
	// RetriesOutlastLifetime makes a dead letter of a failing message whose lifetime cuts its retries short.
	RetriesOutlastLifetime Rule = 14
	// LossTimes records when a lane last gave up on a message, and when a partition last dropped an unread entry.
	LossTimes Rule = 14
	// DefaultsSpareUnread keeps a profile's retention_maxlen and the built-in retention_max_age from removing unsettled
	// entries, guards a subscription's written retention_maxlen, and records how far deleted subscriptions have read.
	DefaultsSpareUnread Rule = 14
	// BackupDefaults records when a cluster with definitions reached this version, and when a restored cluster was
	// resumed. From this version on, the log archive is written unless it is turned off.
	BackupDefaults Rule = 14
	// UsageOutlivesNamespace keeps the usage of a deleted namespace, and the record that says whose usage it is.
	UsageOutlivesNamespace Rule = 14
	// LateItems records the deletion of every namespace, and refuses a message or entry that was written before it.
	LateItems Rule = 14
	// PausesByShard completes the pause of a namespace once its own shards have it, and lists the changed pauses.
	PausesByShard Rule = 14
	// HeldLifetimes counts the time for which lanes are held, and leaves it out of the default lifetime and of the pace
	// of retries.
	HeldLifetimes Rule = 14
	// KeptDeadLetters keeps dead letters and expired messages until somebody deals with them, unless a retention was
	// written.
	KeptDeadLetters Rule = 14
	// ExportsWithoutActors leaves an operator's name, reason and evidence out of the exports of a customer's namespace.
	ExportsWithoutActors Rule = 14
	// CreationTimes records in each later version of a destination when the destination was created.
	CreationTimes Rule = 14
	// PublishTimes adds delayed publishes, and gives the messages of an entry the entry's expire_at.
	PublishTimes Rule = 14
	// EventVersions marks an entry with the versions of its event type, of which an endpoint's filter selects one.
	EventVersions Rule = 14
	// BulkErasure lets one erasure name many entries and messages, and limits it to the shards of its namespace.
	BulkErasure Rule = 14
	// CoveredFailures counts a dead letter as replayed if its event was delivered, or has another message.
	CoveredFailures Rule = 14
	// MessageVerdicts applies and counts an operator's verdict once for each message, unless it names an attempt.
	MessageVerdicts Rule = 14
	// CancellingOperations records the operation that has cancelled a message, and a seek's actor and reason too.
	CancellingOperations Rule = 14
	// WithdrawnAttempts makes a message due at once after an attempt that was withdrawn, and notes no error for it.
	WithdrawnAttempts Rule = 14
)

// Rules of version 15, which is under development.
const (
	// DeletionSettlesPauses keeps a lane stopped while the deletion of its destination ends its messages, and lifts the
	// pause of an empty one, so that the next destination of the name does not begin paused.
	DeletionSettlesPauses Rule = 15
	// CustomerHoldsEndQueues applies the limit on a customer's own hold to a message that gets its turn under an
	// ordering key. Earlier versions give each such message a whole lifetime.
	CustomerHoldsEndQueues Rule = 15
	// PausesSpareHeldEntries keeps the built-in age from removing the unread entries of a disabled or switched-off
	// endpoint while the platform has paused it.
	PausesSpareHeldEntries Rule = 15
	// FirstDeadlineIsReason ends a held message by its expire_at if that came before the end of its lifetime. Earlier
	// versions name the lifetime if both have passed by the time of the expiry.
	FirstDeadlineIsReason Rule = 15
	// ErasedFailuresEnd lets retention remove a dead letter that is erased after retention has decided to keep it.
	ErasedFailuresEnd Rule = 15
	// UnsentAttemptsStartNothing starts the receiver's dedup window and the pace of retries with the first attempt that
	// is sent. Earlier versions also start them with one that is withdrawn.
	UnsentAttemptsStartNothing Rule = 15
	// BulkVerdicts lets one resolve name many messages.
	BulkVerdicts Rule = 15
	// Parties records whether the platform or a customer has made an operation, a pause, a seek or a definition.
	// Earlier versions take only a portal link for a customer, and know it by its name.
	Parties Rule = 15
	// GivenDefinitions stores a destination as its user gave it, beside the resolved form. Earlier versions store only
	// that form, and write the platform's default versions of event types into a new endpoint.
	GivenDefinitions Rule = 15
	// FormerMessagesStay keeps a replay by filter and a recover from sending the messages of a deleted destination to
	// another target that has got its name.
	FormerMessagesStay Rule = 15
	// QuotationsGoWithPayload removes the responses of receivers and consumers together with a message's payload.
	QuotationsGoWithPayload Rule = 15
	// DeletedWebhooksAreGone disables a lane at once when a chat service says that its webhook was deleted.
	DeletedWebhooksAreGone Rule = 15
	// ErasuresEndTogether ends an erasure's submitted messages in the same page as the first messages of its entries.
	// Earlier versions end them a page earlier, which lets an entry's message that waited behind one be sent.
	ErasuresEndTogether Rule = 15
	// Remainders records what an operation has left undone in a shard as fields. Earlier versions have it only in the
	// text of the target's detail.
	Remainders Rule = 15

	// WholeEvents lets one entry have all versions of an event, of which each subscription gets one.
	WholeEvents Rule = 15

	// GivenIDs gives a delayed publish its event ID at once, which its entry and that entry's messages keep.
	GivenIDs Rule = 15
	// UndoneChanges repeats, leaves out and forgets the changes that a restore has undone.
	UndoneChanges Rule = 15

	// LostRows lets a restored cluster accept an event or a message that it has lost, under its former ID.
	LostRows Rule = 15

	// RepeatsKeepTheirTime refuses a repeated publish with another deliver_at.
	RepeatsKeepTheirTime Rule = 15

	// TracedCopies records what an export or a copy in a stream was made of, so that an erasure finds it.
	TracedCopies Rule = 15

	// Withdrawals records which events are withdrawn, and keeps those from being sent.
	Withdrawals Rule = 15

	// Spans records what each subscription has had; see record.Spans. An entry must then pass the filter at its append
	// too, and nothing that sends again adds to a waiting message or undoes what the platform has skipped.
	Spans Rule = 15

	// RecoverByEvents lets a recover make messages of the events in a stream, orders what is sent again by its events,
	// and bounds the time of a dry run.
	RecoverByEvents Rule = 15

	// TicksEndRestoredHolds lets lifetimes run from the resume of a restored cluster. Earlier versions hold them until
	// the shard's first attempt or expiry.
	TicksEndRestoredHolds Rule = 15

	// OutagesMakeDeadLetters exports and selects as a dead letter what a destination's lifetime has ended.
	OutagesMakeDeadLetters Rule = 15

	// DatedKeys stores the idempotency keys of entries by the day of their publish; see record.KeyDay.
	DatedKeys Rule = 15

	// NamedPins gives each backup a pin of its own, which says when the backup began and ends with it.
	NamedPins Rule = 15

	// ErasedShards records in which shards an erasure has worked, so that the nodes rewrite only the files of those.
	ErasedShards Rule = 15
)

// Has reports whether a Raft group at this version follows the rule.
func (v Version) Has(r Rule) bool { return v >= Version(r) }

// LogVersion returns the number that stands for this version in node records and backup manifests. Those formats are
// older than apply versions and count from another start. Every release refuses a backup with a number above its own.
func (v Version) LogVersion() uint32 { return uint32(v-Oldest) + oldestLogVersion }

const oldestLogVersion = 3

// Stored returns the version that a stored number stands for.
func Stored(n uint32) Version { return max(Version(n), Oldest) }
