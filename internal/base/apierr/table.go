package apierr

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/base/certificate"
	"github.com/sealane/sealane/internal/base/issuer"
	"github.com/sealane/sealane/internal/base/secret"
	"github.com/sealane/sealane/internal/bug"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/lane"
	"github.com/sealane/sealane/replication"
	"github.com/sealane/sealane/shard/host"
	"github.com/sealane/sealane/shard/logcodec"
	"github.com/sealane/sealane/shard/record"
	"github.com/sealane/sealane/storage"
)

// Row maps an error to its gRPC code and its stable reason. If internal is set, the error's text describes node
// internals, so it is logged and never shown to a client.
type Row struct {
	err      error
	code     codes.Code
	Reason   string
	internal bool
}

// Reasons that several errors share, or that nodes send to each other.
const (
	reasonInternal     = "INTERNAL"
	reasonFailed       = "SHARD_FAILED"
	reasonCorrupt      = "STATE_CORRUPT"
	reasonStart        = "NODE_NOT_STARTED"
	reasonMaybe        = "MAYBE_ACCEPTED"
	reasonNotFound     = "DESTINATION_NOT_FOUND"
	reasonInUse        = "DESTINATION_IN_USE"
	reasonDisk         = "DISK_FULL"
	reasonMembership   = "MEMBERSHIP_CHANGE_FAILED"
	reasonUnavailable  = "UNAVAILABLE"
	reasonDeadline     = "DEADLINE_EXCEEDED"
	reasonCancelled    = "CANCELLED"
	reasonTarget       = "DESTINATION_TARGET_INVALID"
	ReasonInvalid      = "INVALID_REQUEST"
	ReasonMethod       = "METHOD_NOT_ALLOWED"
	reasonLaneClosed   = "LANE_CLOSED"
	reasonLaneOpen     = "LANE_ALREADY_OPEN"
	reasonLanePaused   = "LANE_ALREADY_PAUSED"
	reasonShuttingDown = "NODE_STOPPING"
	ReasonNodeConflict = "NODE_CONFLICT"
	ReasonNodeRemoved  = "NODE_REMOVED"
	ReasonTooManyNodes = "TOO_MANY_NODES"

	ReasonVersionMismatch = "VERSION_MISMATCH"
	ReasonUpgradeRequired = "UPGRADE_REQUIRED"
)

// errorTable is the only mapping from errors to gRPC codes. The first matching row wins, so a wrapping error comes
// before the error that it wraps. Tests check the table against every sentinel of the lower packages and against
// docs/reference/errors.md.
var errorTable = []Row{
	// Rejections by a shard's state machine. Their reason is taken from the rejection itself.
	{err: record.ErrIdempotencyConflict, code: codes.AlreadyExists},
	{err: record.ErrMessageIDConflict, code: codes.AlreadyExists},
	{err: record.ErrSubmitByPassed, code: codes.FailedPrecondition},
	{err: record.ErrDestinationUnknown, code: codes.NotFound},
	{err: record.ErrDeliveryWindow, code: codes.InvalidArgument},
	{err: record.ErrOrderingKey, code: codes.InvalidArgument},
	{err: record.ErrLaneDisabled, code: codes.FailedPrecondition},
	{err: record.ErrSwitchedOff, code: codes.FailedPrecondition},
	{err: record.ErrLaneClosed, code: codes.FailedPrecondition},
	{err: record.ErrBacklogFull, code: codes.ResourceExhausted},
	{err: record.ErrMessageNotFound, code: codes.NotFound},
	{err: record.ErrLaneNotFound, code: codes.NotFound},
	{err: record.ErrTooLate, code: codes.FailedPrecondition},
	{err: record.ErrAlreadyTerminal, code: codes.FailedPrecondition},
	{err: record.ErrVersionConflict, code: codes.FailedPrecondition},
	{err: record.ErrStreamNotFound, code: codes.NotFound},
	{err: record.ErrSubscriptionNotFound, code: codes.NotFound},
	{err: record.ErrStreamFull, code: codes.ResourceExhausted},
	{err: record.ErrInvalidReceipt, code: codes.InvalidArgument},
	{err: record.ErrLeaseEnded, code: codes.FailedPrecondition},
	{err: record.ErrAlreadyOwned, code: codes.FailedPrecondition},
	{err: record.ErrNotOwner, code: codes.FailedPrecondition},
	{err: record.ErrOffsetOutOfRange, code: codes.OutOfRange},
	{err: record.ErrStale, code: codes.Aborted},
	{err: record.ErrAttemptNotUncertain, code: codes.FailedPrecondition},
	{err: record.ErrBudgetUsed, code: codes.FailedPrecondition},
	{err: record.ErrOperationConflict, code: codes.AlreadyExists},
	{err: record.ErrAlreadyOpen, code: codes.FailedPrecondition},
	{err: record.ErrAlreadyPaused, code: codes.FailedPrecondition},
	{err: record.ErrNotReplayable, code: codes.FailedPrecondition},
	{err: record.ErrWithdrawn, code: codes.FailedPrecondition},
	{err: record.ErrPayloadRemoved, code: codes.FailedPrecondition},
	{err: record.ErrAllowDuplicate, code: codes.FailedPrecondition},
	{err: record.ErrExpireAtPassed, code: codes.FailedPrecondition},
	{err: record.ErrHeld, code: codes.FailedPrecondition},
	{err: record.ErrNotHeld, code: codes.FailedPrecondition},
	{err: record.ErrNotInPreview, code: codes.FailedPrecondition},
	{err: record.ErrMessageRemoved, code: codes.NotFound},
	{err: record.ErrNotSupported, code: codes.Unimplemented},
	{err: record.ErrOutcomeIllegal, code: codes.InvalidArgument},
	{err: record.ErrInvalidArgument, code: codes.InvalidArgument},

	// The API layer.
	{err: ErrInvalidRequest, code: codes.InvalidArgument, Reason: ReasonInvalid},
	{err: ErrTooLarge, code: codes.InvalidArgument, Reason: "TOO_LARGE"},
	{err: ErrInvalidJSON, code: codes.InvalidArgument, Reason: "INVALID_JSON"},
	{err: ErrPageToken, code: codes.InvalidArgument, Reason: "INVALID_PAGE_TOKEN"},
	{err: ErrDeadLetterNotFound, code: codes.NotFound, Reason: "DEAD_LETTER_NOT_FOUND"},
	{err: ErrUnimplemented, code: codes.Unimplemented, Reason: "NOT_IN_THIS_VERSION"},
	{err: ErrNoSpace, code: codes.ResourceExhausted, Reason: "DISK_LOW"},
	{err: ErrDraining, code: codes.Unavailable, Reason: reasonShuttingDown},
	{err: ErrWatcherSlow, code: codes.ResourceExhausted, Reason: "WATCHER_TOO_SLOW"},
	{err: ErrTooManyWatchers, code: codes.ResourceExhausted, Reason: "TOO_MANY_WATCHES"},
	{err: ErrNoRoute, code: codes.NotFound, Reason: "NO_SUCH_PATH"},
	{err: ErrCrossOrigin, code: codes.PermissionDenied, Reason: "CROSS_ORIGIN"},
	{err: ErrOtherUser, code: codes.PermissionDenied, Reason: "OTHER_USER"},
	{err: access.ErrNoCredential, code: codes.Unauthenticated, Reason: "CREDENTIAL_REQUIRED"},
	{err: access.ErrNoRule, code: codes.Unauthenticated, Reason: "NO_RULE_MATCHES"},
	// Clients repeat a call after UNAVAILABLE, and the new call carries their renewed token.
	{err: access.ErrTokenEnded, code: codes.Unavailable, Reason: "TOKEN_ENDED"},
	{err: issuer.ErrToken, code: codes.Unauthenticated, Reason: "TOKEN_INVALID"},
	{err: issuer.ErrRefused, code: codes.Unauthenticated, Reason: "SIGN_IN_REFUSED"},
	{err: issuer.ErrUnavailable, code: codes.Unavailable, Reason: "ISSUER_UNAVAILABLE"},
	{err: access.ErrCredential, code: codes.Unauthenticated, Reason: "CREDENTIAL_INVALID"},
	{err: access.ErrRole, code: codes.PermissionDenied, Reason: "ROLE_REQUIRED"},
	{err: ErrLinkExpired, code: codes.Unauthenticated, Reason: "LINK_EXPIRED"},
	{err: ErrNotForPortal, code: codes.PermissionDenied, Reason: "NOT_FOR_PORTAL"},
	{err: ErrOnHold, code: codes.PermissionDenied, Reason: "ON_HOLD"},
	{err: ErrSecretHidden, code: codes.FailedPrecondition, Reason: "SECRET_HIDDEN"},
	{err: ErrPortalLimit, code: codes.ResourceExhausted, Reason: "PORTAL_LIMIT"},
	{err: access.ErrFile, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: secret.ErrRing, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: secret.ErrSealed, code: codes.InvalidArgument, Reason: ReasonInvalid},
	{err: certificate.ErrFiles, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: certificate.ErrNotANode, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrForeignIncarnation, code: codes.NotFound, Reason: "FOREIGN_INCARNATION"},
	{err: ErrUnknownShard, code: codes.InvalidArgument, Reason: "UNKNOWN_SHARD"},
	{err: ErrNotInBackup, code: codes.NotFound, Reason: "NOT_IN_BACKUP"},
	{err: ErrBackupRunning, code: codes.ResourceExhausted, Reason: "BACKUP_RUNNING"},
	{err: ErrDestinationNotFound, code: codes.NotFound, Reason: reasonNotFound},
	{err: ErrDestinationInUse, code: codes.FailedPrecondition, Reason: reasonInUse},
	{err: ErrLeaderUnreachable, code: codes.Unavailable, Reason: "LEADER_UNREACHABLE"},
	{err: ErrPeer, code: codes.Unavailable, Reason: "PEER_FAILED"},
	{err: ErrNoReplica, code: codes.Unavailable, Reason: "NO_REPLICA"},
	{err: ErrNoPeers, code: codes.Unavailable, Reason: "NO_REPLICA"},
	{err: ErrDirectoryLost, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrAlreadyFounded, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrFoundersDiffer, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrJoin, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrTwoProcesses, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrRemoved, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrConfig, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrShardCount, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: ErrVerify, code: codes.DataLoss, Reason: reasonCorrupt, internal: true},

	{err: record.ErrInvalidID, code: codes.InvalidArgument, Reason: "INVALID_ID"},
	{err: record.ErrInvalidPosition, code: codes.InvalidArgument, Reason: "INVALID_POSITION"},

	// The control group.
	{err: catalog.ErrNotFound, code: codes.NotFound, Reason: reasonNotFound},
	{err: catalog.ErrSpreadFixed, code: codes.FailedPrecondition, Reason: "SPREAD_FIXED"},
	{err: catalog.ErrExport, code: codes.FailedPrecondition, Reason: "EXPORT_DESTINATION_INVALID"},
	{err: catalog.ErrBeingRemoved, code: codes.FailedPrecondition, Reason: reasonInUse},
	{err: ErrSubscriptionInUse, code: codes.FailedPrecondition, Reason: "SUBSCRIPTION_IN_USE"},
	{err: catalog.ErrStreamInUse, code: codes.FailedPrecondition, Reason: "STREAM_IN_USE"},
	{err: catalog.ErrSubscribed, code: codes.FailedPrecondition, Reason: reasonInUse},
	{err: catalog.ErrCycle, code: codes.FailedPrecondition, Reason: "CYCLE"},
	{err: catalog.ErrExportedTo, code: codes.FailedPrecondition, Reason: reasonInUse},
	{err: catalog.ErrFull, code: codes.ResourceExhausted, Reason: "TOO_MANY_DESTINATIONS"},
	{err: catalog.ErrNotFounded, code: codes.Unavailable, Reason: "CLUSTER_NOT_FOUNDED"},
	{err: ErrUpgrading, code: codes.Unavailable, Reason: "CLUSTER_UPGRADING"},
	{err: catalog.ErrNodeNotFound, code: codes.NotFound, Reason: "NODE_NOT_FOUND"},
	{err: catalog.ErrNodeConflict, code: codes.AlreadyExists, Reason: ReasonNodeConflict},
	{err: catalog.ErrNodeRemoved, code: codes.FailedPrecondition, Reason: ReasonNodeRemoved},
	{err: catalog.ErrTooManyNodes, code: codes.ResourceExhausted, Reason: ReasonTooManyNodes},
	{err: catalog.ErrTooManyNamespaces, code: codes.ResourceExhausted, Reason: "TOO_MANY_NAMESPACES"},
	{err: catalog.ErrNamespaceNotFound, code: codes.NotFound, Reason: "NAMESPACE_NOT_FOUND"},
	{err: ErrNamespaceExists, code: codes.AlreadyExists, Reason: "NAMESPACE_EXISTS"},
	{err: catalog.ErrNamespaceRevoked, code: codes.FailedPrecondition, Reason: "NAMESPACE_REVOKED"},
	{err: catalog.ErrNamespaceDeleted, code: codes.FailedPrecondition, Reason: "NAMESPACE_DELETED"},
	{err: catalog.ErrNotSuspended, code: codes.FailedPrecondition, Reason: "NAMESPACE_NOT_DELETED"},
	{err: catalog.ErrQuota, code: codes.ResourceExhausted, Reason: "QUOTA_EXCEEDED"},
	{err: catalog.ErrAPIKeyNotFound, code: codes.NotFound, Reason: "API_KEY_NOT_FOUND"},
	{err: catalog.ErrAPIKeyExists, code: codes.AlreadyExists, Reason: "API_KEY_EXISTS"},
	{err: catalog.ErrTooManyAPIKeys, code: codes.ResourceExhausted, Reason: "TOO_MANY_API_KEYS"},
	{err: catalog.ErrConcurrentEdit, code: codes.Aborted, Reason: "CONCURRENT_EDIT"},
	{err: ErrNoClusterKey, code: codes.FailedPrecondition, Reason: "CLUSTER_KEY_REQUIRED"},
	{err: ErrVersionMismatch, code: codes.FailedPrecondition, Reason: ReasonVersionMismatch},
	{err: catalog.ErrOwned, code: codes.FailedPrecondition, Reason: "SUBSCRIPTION_OWNED"},
	{err: ErrRotationInProgress, code: codes.FailedPrecondition, Reason: "ROTATION_IN_PROGRESS"},
	{err: ErrRemovesDeadLetters, code: codes.FailedPrecondition, Reason: "REMOVES_DEAD_LETTERS"},
	{err: ErrSecretRetired, code: codes.FailedPrecondition, Reason: "SECRET_RETIRED"},
	{err: catalog.ErrLastNode, code: codes.FailedPrecondition, Reason: "LAST_NODE"},
	{err: catalog.ErrNodeInUse, code: codes.FailedPrecondition, Reason: "NODE_IN_USE"},
	{err: catalog.ErrOperationNotFound, code: codes.NotFound, Reason: "OPERATION_NOT_FOUND"},
	{err: catalog.ErrOperationConflict, code: codes.AlreadyExists, Reason: "OPERATION_CONFLICT"},
	{err: catalog.ErrTooManyOperations, code: codes.ResourceExhausted, Reason: "TOO_MANY_OPERATIONS"},
	{err: catalog.ErrAddressConflict, code: codes.AlreadyExists, Reason: "ADDRESS_CONFLICT"},
	{err: catalog.ErrIllegalTransition, code: codes.FailedPrecondition, Reason: "OPERATION_DONE"},
	{err: catalog.ErrNoSuchGroup, code: codes.InvalidArgument, Reason: "UNKNOWN_SHARD"},
	{err: catalog.ErrIllegalStep, code: codes.FailedPrecondition, Reason: reasonMembership},
	{err: catalog.ErrLastVoter, code: codes.FailedPrecondition, Reason: reasonMembership},
	{err: catalog.ErrInvitation, code: codes.InvalidArgument, Reason: ReasonInvalid},
	{err: catalog.ErrInvalid, code: codes.InvalidArgument, Reason: ReasonInvalid},
	{err: catalog.ErrUpgradeRequired, code: codes.FailedPrecondition, Reason: ReasonUpgradeRequired},
	{err: catalog.ErrStale, code: codes.Aborted, Reason: reasonMembership},
	{err: ErrCancellationRunning, code: codes.FailedPrecondition, Reason: "CANCELLATION_RUNNING"},
	{err: ErrChangesUndone, code: codes.FailedPrecondition, Reason: "CHANGES_UNDONE"},
	{err: ErrOutboxInUse, code: codes.FailedPrecondition, Reason: "OUTBOX_IN_USE"},
	{err: catalog.ErrNotPaused, code: codes.FailedPrecondition, Reason: "CLUSTER_NOT_PAUSED"},
	{err: catalog.ErrUnknownCommand, code: codes.Internal, Reason: reasonFailed, internal: true},
	{err: catalog.ErrCorrupt, code: codes.DataLoss, Reason: reasonCorrupt, internal: true},
	{err: catalog.ErrForeignState, code: codes.Internal, Reason: reasonStart, internal: true},

	// Replication. ErrMaybeAccepted comes first, because it wraps causes that alone would mean "not accepted".
	{err: replication.ErrMaybeAccepted, code: codes.Unavailable, Reason: reasonMaybe},
	{err: bug.ErrShardFailed, code: codes.Unavailable, Reason: reasonFailed},
	{err: replication.ErrBarrier, code: codes.Unavailable, Reason: "READ_NOT_CONFIRMED"},
	{err: replication.ErrContext, code: codes.DeadlineExceeded, Reason: reasonDeadline},
	{err: replication.ErrNotLeader, code: codes.Unavailable, Reason: "NO_LEADER"},
	{err: ErrMemoryFull, code: codes.Unavailable, Reason: "QUEUE_FULL"},
	{err: replication.ErrQueueFull, code: codes.Unavailable, Reason: "QUEUE_FULL"},
	{err: replication.ErrTransferring, code: codes.Unavailable, Reason: "LEADERSHIP_TRANSFER"},
	{err: replication.ErrFailed, code: codes.Unavailable, Reason: reasonFailed, internal: true},
	{err: replication.ErrStopped, code: codes.Unavailable, Reason: reasonShuttingDown},
	{err: replication.ErrInvalid, code: codes.InvalidArgument, Reason: "INVALID_COMMAND"},
	{err: replication.ErrEntry, code: codes.Unavailable, Reason: reasonFailed, internal: true},
	{err: replication.ErrSnapshotNewer, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: replication.ErrStateAhead, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: replication.ErrSnapshotStreaming, code: codes.Internal, Reason: reasonMembership, internal: true},
	{err: replication.ErrReplicaBusy, code: codes.Unavailable, Reason: reasonUnavailable, internal: true},
	{err: replication.ErrChangeInProgress, code: codes.Aborted, Reason: reasonMembership},
	{err: replication.ErrConfigurationChanged, code: codes.Aborted, Reason: reasonMembership},
	{err: replication.ErrNotMember, code: codes.FailedPrecondition, Reason: reasonMembership},
	{err: replication.ErrLastVoter, code: codes.FailedPrecondition, Reason: reasonMembership},
	{err: replication.ErrLeaderStays, code: codes.FailedPrecondition, Reason: reasonMembership},
	{err: replication.ErrNoTransferTarget, code: codes.FailedPrecondition, Reason: "NO_TRANSFER_TARGET"},
	{err: replication.ErrTransferFailed, code: codes.Aborted, Reason: reasonMembership},
	{err: replication.ErrOptions, code: codes.Internal, Reason: reasonStart, internal: true},

	// Failures of a shard.
	{err: record.ErrCorrupt, code: codes.DataLoss, Reason: reasonCorrupt, internal: true},
	{err: record.ErrUnsupportedVersion, code: codes.Internal, Reason: reasonFailed, internal: true},
	{err: record.ErrInvalidDetails, code: codes.Internal, Reason: reasonFailed, internal: true},
	{err: record.ErrUnknownCommand, code: codes.Internal, Reason: reasonFailed, internal: true},
	{err: record.ErrForeignState, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: logcodec.ErrUnknown, code: codes.Internal, Reason: reasonFailed, internal: true},
	{err: logcodec.ErrMalformed, code: codes.Internal, Reason: reasonFailed, internal: true},
	{err: host.ErrNotLeading, code: codes.Unavailable, Reason: "NO_LEADER"},
	{err: host.ErrClosed, code: codes.Unavailable, Reason: reasonShuttingDown},
	{err: host.ErrStillSending, code: codes.Unavailable, Reason: reasonShuttingDown, internal: true},
	{err: host.ErrSendWindow, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: host.ErrDeposed, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: lane.ErrAlreadyOpen, code: codes.FailedPrecondition, Reason: reasonLaneOpen},
	{err: lane.ErrAlreadyPaused, code: codes.FailedPrecondition, Reason: reasonLanePaused},
	{err: lane.ErrClosed, code: codes.FailedPrecondition, Reason: reasonLaneClosed},
	{err: lane.ErrUnknownEvent, code: codes.Internal, Reason: reasonInternal, internal: true},

	// Adapters.
	{err: delivery.ErrUnknownAdapter, code: codes.InvalidArgument, Reason: reasonTarget},
	{err: delivery.ErrSpec, code: codes.InvalidArgument, Reason: reasonTarget},

	// Storage.
	{err: storage.ErrDiskFull, code: codes.ResourceExhausted, Reason: reasonDisk, internal: true},
	{err: storage.ErrCorrupt, code: codes.DataLoss, Reason: reasonCorrupt, internal: true},
	{err: storage.ErrLogWriteDeadline, code: codes.Unavailable, Reason: reasonUnavailable, internal: true},
	{err: storage.ErrFailed, code: codes.Unavailable, Reason: reasonUnavailable, internal: true},
	{err: storage.ErrClosed, code: codes.Unavailable, Reason: reasonShuttingDown},
	{err: storage.ErrTooLarge, code: codes.InvalidArgument, Reason: "TOO_LARGE"},
	{err: storage.ErrLocked, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: storage.ErrFormatVersion, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: storage.ErrIdentity, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: storage.ErrNoStore, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: storage.ErrNotEmpty, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: storage.ErrRestoring, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: storage.ErrOptions, code: codes.Internal, Reason: reasonStart, internal: true},
	{err: storage.ErrLogGap, code: codes.DataLoss, Reason: reasonCorrupt, internal: true},
	{err: storage.ErrLogOrder, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: storage.ErrSnapshotOlder, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: storage.ErrAppliedIndex, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: storage.ErrNoState, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: storage.ErrNoInstall, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: storage.ErrContradicted, code: codes.Unavailable, Reason: reasonUnavailable, internal: true},
	{err: storage.ErrStateReplaced, code: codes.Unavailable, Reason: reasonUnavailable, internal: true},
	{err: storage.ErrBusy, code: codes.Unavailable, Reason: reasonUnavailable, internal: true},
	{err: storage.ErrStream, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: storage.ErrBatchDone, code: codes.Internal, Reason: reasonInternal, internal: true},
	{err: storage.ErrBatchStale, code: codes.Internal, Reason: reasonInternal, internal: true},

	// Errors of the caller's context.
	{err: context.DeadlineExceeded, code: codes.DeadlineExceeded, Reason: reasonDeadline},
	{err: context.Canceled, code: codes.Canceled, Reason: reasonCancelled},
}

// Reasons returns every reason that a node can give, sorted.
func Reasons() []string {
	reasons := []string{ReasonMethod, reasonInternal}
	for _, row := range errorTable {
		reasons = append(reasons, RowOf(row.err).Reason)
	}
	slices.Sort(reasons)
	return slices.Compact(reasons)
}
