package apierr

import (
	"errors"
)

// Package server exports these errors, except ErrNamespaceExists, under the same names, and documents them.
var (
	ErrBackupRunning      = errors.New("server: another state is being read for a backup")
	ErrConfig             = errors.New("server: invalid configuration")
	ErrInvalidRequest     = errors.New("server: invalid request")
	ErrTooLarge           = errors.New("server: too large")
	ErrInvalidJSON        = errors.New("server: invalid JSON")
	ErrPageToken          = errors.New("server: invalid page token")
	ErrDeadLetterNotFound = errors.New("server: no dead letter")
	ErrUnimplemented      = errors.New("server: not in this version")
	ErrDraining           = errors.New("server: node is stopping")
	ErrUpgrading          = errors.New("server: the cluster is being upgraded")
	ErrWatcherSlow        = errors.New("server: watcher is too slow")
	ErrTooManyWatchers    = errors.New("server: too many watches")
	ErrNoRoute            = errors.New("server: no such path")
	ErrCrossOrigin        = errors.New("server: cross-origin call")
	ErrOtherUser          = errors.New("server: a node without authentication serves only its own user")
	ErrDirectoryLost      = errors.New("server: the cluster knows this node with another data directory")
	ErrAlreadyFounded     = errors.New("server: the initial cluster exists already")
	ErrFoundersDiffer     = errors.New("server: the nodes of the initial cluster are configured differently")
	ErrJoin               = errors.New("server: cannot join the cluster")
	ErrTwoProcesses       = errors.New(
		"server: another process runs or has run as this node, with another copy of its data directory")
	ErrRemoved             = errors.New("server: this node was removed from the cluster")
	ErrLeaderUnreachable   = errors.New("server: leader cannot be reached")
	ErrDestinationInUse    = errors.New("server: destination still has pending messages")
	ErrSubscriptionInUse   = errors.New("server: the subscription has unsettled work")
	ErrNamespaceExists     = errors.New("server: the namespace exists")
	ErrNoClusterKey        = errors.New("server: no cluster key")
	ErrVersionMismatch     = errors.New("server: the destination is at another version")
	ErrRotationInProgress  = errors.New("server: a rotation is in progress")
	ErrRemovesDeadLetters  = errors.New("server: the change would remove dead letters")
	ErrSecretRetired       = errors.New("server: the signing secret was replaced")
	ErrChangesUndone       = errors.New("server: the restore has undone changes")
	ErrOutboxInUse         = errors.New("server: another cluster relays the outbox")
	ErrCancellationRunning = errors.New("server: messages are still being cancelled")
	ErrPeer                = errors.New("server: a call to another node failed")
	ErrShardCount          = errors.New("server: number of shards is fixed when a cluster is founded")
	ErrNoPeers             = errors.New("server: node has no peer port")
	ErrForeignIncarnation  = errors.New("server: message id belongs to another cluster incarnation")
	ErrUnknownShard        = errors.New("server: no such shard in this cluster")
	ErrNotInBackup         = errors.New("server: not in the backup that this cluster was restored from")
	ErrDestinationNotFound = errors.New("server: destination not found")
	ErrNoReplica           = errors.New("server: no replica of the shard can be reached")
	ErrNoSpace             = errors.New("server: disk is nearly full")
	ErrVerify              = errors.New("server: the data directory has problems")
)

// ErrOnHold means that a customer's call would undo a stop that the platform has set.
var ErrOnHold = errors.New("server: the provider has put it on hold")

// Errors of portal links.
var (
	ErrLinkExpired  = errors.New("server: the portal link has expired")
	ErrNotForPortal = errors.New("server: not allowed with a portal link")
	// ErrSecretHidden means that the platform does not let secrets be shown again, or that Sealane does not store this
	// one.
	ErrSecretHidden = errors.New("server: the secret cannot be shown")
	ErrPortalLimit  = errors.New("server: the limit is reached")
)
