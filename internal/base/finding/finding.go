// Package finding lists the kinds of things that can be wrong with a cluster, with the severity and the remedy of each.
//
// A node finds some kinds by measuring itself, and passes them on as faults in its vitals. Package survey derives the
// others from the nodes' reports, and joins both into the one list that the status, the metrics and the notifications
// show. docs/reference/findings.md describes every kind.
package finding

import (
	"fmt"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
)

// Kind is what a finding is about. The values are public, as a field and as a label of a metric.
type Kind string

// Problems of one node.
const (
	NodeUnreachable    Kind = "node_unreachable"
	NoMajority         Kind = "no_majority"
	PeerPortClosed     Kind = "peer_port_closed"
	CannotDialPeers    Kind = "cannot_dial_peers"
	LargePacketsLost   Kind = "large_packets_lost"
	DiskSlow           Kind = "disk_slow"
	DiskFrozen         Kind = "disk_frozen"
	DiskLow            Kind = "disk_low"
	EgressDown         Kind = "egress_down"
	SecretMissing      Kind = "secret_missing"
	ClockWrong         Kind = "clock_wrong"
	CertificateInvalid Kind = "certificate_invalid"
	SubmitsRefused     Kind = "submits_refused"
	ClientsShed        Kind = "clients_shed"
	ReplicaStopped     Kind = "replica_stopped"
	ReplicaBehind      Kind = "replica_behind"
	ReplicaOutrun      Kind = "replica_outrun"
	ReplicaQuarantined Kind = "replica_quarantined"
	StorageDamaged     Kind = "storage_damaged"
	EntriesGivenUp     Kind = "entries_given_up"
	AuditFailing       Kind = "audit_failing"
	InternalError      Kind = "internal_error"
	ClusterKeyAtRisk   Kind = "cluster_key_at_risk"
)

// Problems for which no single node is at fault.
const (
	LinkBroken        Kind = "link_broken"
	AllDisksSlow      Kind = "all_disks_slow"
	ClusterKeyMissing Kind = "cluster_key_missing"
	ClocksDiffer      Kind = "clocks_differ"
	LogTimeAhead      Kind = "log_time_ahead"
	ShardFailed       Kind = "shard_failed"
	NoLeader          Kind = "no_leader"
	VotersMissing     Kind = "voters_missing"
	TooFewCopies      Kind = "too_few_copies"
	ReplicasDiffer    Kind = "replicas_differ"
	ChangesUndone     Kind = "changes_undone"
	Paused            Kind = "paused"
	PausedByOperator  Kind = "paused_by_operator"
	NamespacesPaused  Kind = "namespaces_paused"
	PausePending      Kind = "pause_pending"
	UpgradeUnfinished Kind = "upgrade_unfinished"
	ZoneHoldsMajority Kind = "zone_holds_majority"
)

// Warnings.
const (
	DiskFilling       Kind = "disk_filling"
	DiskTooSmall      Kind = "disk_too_small"
	ErasureOverdue    Kind = "erasure_overdue"
	BackupFailed      Kind = "backup_failed"
	OutboxFailing     Kind = "outbox_failing"
	OutboxSingleRelay Kind = "outbox_single_relay"
	BackupOverdue     Kind = "backup_overdue"
	ArchiveFailing    Kind = "archive_failing"
	ArchiveBehind     Kind = "archive_behind"
	ArchiveUndecided  Kind = "archive_undecided"
	BackupUnattended  Kind = "backup_unattended"
	ComparisonOverdue Kind = "comparison_overdue"
	CertificateEnding Kind = "certificate_ending"
	ZonesNotSpread    Kind = "zones_not_spread"
	RemovalHeld       Kind = "removal_held"
	SettingIgnored    Kind = "setting_ignored"
	SettingsDiffer    Kind = "settings_differ"
	AdmissionOpen     Kind = "admission_open"
	FileRefused       Kind = "file_refused"
	AccessDiffers     Kind = "access_differs"
	AuthorityEnding   Kind = "authority_ending"
	InvitationUnused  Kind = "invitation_unused"
	IssuerFailing     Kind = "issuer_failing"
	UpgradeHeld       Kind = "upgrade_held"
)

// Rule holds the severity, scope and remedy that all findings of a kind share.
type Rule struct {
	Warning bool
	// Shared means that the finding concerns the cluster and names no node, whichever node has detected it.
	Shared bool
	// Unfit means that a node with this finding should not lead any group.
	Unfit bool
	// Next is the remedy. NODE stands for the node at fault.
	Next string
}

const (
	drain      = "`sealane cluster drain NODE --reason TEXT` keeps it from leading meanwhile"
	showDisk   = "`sealane cluster disk` shows what uses it; enlarge the volume or shorten a retention"
	replaceTLS = "replace the files of --tls-cert and --tls-key, or of --api-tls-cert and --api-tls-key; " +
		"no restart is needed"
	checkNTP    = "check the time service with `timedatectl`"
	salvageKept = "make a backup of that copy with `sealane backup create DIR --from-data-dir COPY`, salvage its " +
		"messages as docs/operating/damage.md says, and remove the copy"
	checkBackup  = "the log of a node with --backup-to has the reason; `sealane backup create DIR` takes one now"
	checkArchive = "check that the location of --backup-to works, that the node may write there, and that all nodes " +
		"share it"
	takeBase = "look for archive_failing or backup_failed; if the archive waits for a base, " +
		"`sealane backup create LOCATION/NAME` takes one now"
	sameAccess = "give all nodes the same file or setting; `sealane api-key revoke ID --reason TEXT`, " +
		"sent to a node that has a key, ends it on all"
	replaceAuthority = "on a node's host run `sealane cluster rotate-keys --authority --reason TEXT`, and give the " +
		"clients the new ca.pem"
	compareNow = "the log of the control group's leader has the progress or the error; " +
		"`sealane cluster verify --reason TEXT` compares at full speed"
	startInvited = "start that node; if it will not come, " +
		"run `sealane cluster rotate-keys --authority --reason TEXT`, which ends the invitation and replaces the keys"
)

// CheckLinkMTU replaces the remedy of LinkBroken if the link loses only large packets.
const CheckLinkMTU = "check the MTU of the path between them with `ping -M do -s 1472` from each to the other"

// EntryAdvice is the advice at the end of every text about a log entry that cannot be applied.
const EntryAdvice = `see "An entry cannot be applied" in docs/operating/troubleshooting.md`

// AfterFailure replaces the remedy of NoLeader if all its groups have failed.
const AfterFailure = "see the finding about the entry that cannot be applied"

// AdviseRefill gives the remedy to a finding about a stopped replica that the others can refill.
func AdviseRefill(f *sealanev1.Finding) {
	f.NextStep = "give it the binary of the others; if it has that, run `sealane cluster repair --reason TEXT`"
	f.Action = "repair_replicas"
}

// Rules maps every kind of finding to its Rule.
var Rules = map[Kind]Rule{
	NodeUnreachable: {
		Next: "start it, or check its peer address and firewall; " +
			"if it is lost for good, give it up with `sealane cluster remove NODE --gone --reason TEXT`",
	},
	NoMajority: {Next: "run `sealane cluster status` against another node; start the nodes that are down"},
	PeerPortClosed: {
		Unfit: true,
		Next: "correct --advertise-peer-addr if that address is outdated; " +
			"otherwise open it to the others, or raise --election-timeout for a slow network",
	},
	CannotDialPeers: {
		Unfit: true,
		Next:  "check its firewall, routes and DNS against the peer addresses in `sealane cluster status`",
	},
	LargePacketsLost: {Unfit: true, Next: "check the MTU of its network with `ping -M do -s 1472`"},
	DiskSlow: {
		Unfit: true,
		Next:  "check its disk with `iostat -x`, or replace it with `sealane cluster remove NODE --reason TEXT`",
	},
	DiskFrozen: {
		Unfit: true,
		Next:  "check its volume with `dmesg`; the node stops by itself if the write does not end",
	},
	DiskLow: {Next: showDisk},
	EgressDown: {
		Unfit: true,
		Next:  "check its --egress-proxy, firewall and DNS, for example with `curl` from that machine",
	},
	SecretMissing: {
		Unfit: true,
		Next:  "give it the same --cluster-key file, secret files and variables as the others",
	},
	ClockWrong:         {Unfit: true, Next: checkNTP},
	CertificateInvalid: {Next: replaceTLS},
	SubmitsRefused:     {Next: "see `sealane cluster disk` and its memory limit; " + drain},
	ClientsShed: {
		Next: "raise its limit of open files (`ulimit -n`), or find the clients that hold connections",
	},
	ReplicaStopped: {Next: "read its log, and restart it; " + drain},
	ReplicaBehind: {
		Next: "if `sealane cluster status` does not show it catching up, check its disk and processor",
	},
	ReplicaOutrun: {
		Next: "free disk space on the node that leads the shard, which keeps logs in a quarter of it; " +
			"or lower the shard's load until `sealane cluster status` shows the replica caught up",
	},
	ReplicaQuarantined: {Next: "run `sealane cluster repair --reason TEXT`"},
	StorageDamaged:     {Next: "keep the other nodes running while they refill it, and check its disk with `dmesg`"},
	EntriesGivenUp:     {Next: salvageKept},
	ClusterKeyAtRisk: {
		Next: "move that file out of the data directory, restart the node with --cluster-key FILE, " +
			"and keep a copy on another machine",
	},
	AuditFailing: {
		Next: "free or replace the volume of --audit-log; " +
			"the node writes on by itself, and records how many lines it lost",
	},
	InternalError: {
		Next: "report the stack in its log, which also names the work; " +
			"`sealane lane pause NAME --reason TEXT` stops a destination that sets the bug off",
	},

	LinkBroken: {
		Shared: true,
		Unfit:  true,
		Next:   "check the firewall between them against the peer addresses in `sealane cluster status`",
	},
	AllDisksSlow:      {Shared: true, Next: "check the disks with `iostat -x`; lower the load, or use faster ones"},
	ClusterKeyMissing: {Shared: true, Next: "give every node the --cluster-key file that the secrets were stored with"},
	ClocksDiffer:      {Shared: true, Next: checkNTP + " on each node"},
	LogTimeAhead: {
		Shared: true,
		Next:   "once the clocks are right, run `sealane cluster reset-clock --reason TEXT`",
	},
	ShardFailed: {
		Shared: true,
		Next: "stop the caller, whose retries can stop more shards; start any node that is down; " +
			"give the nodes a corrected binary, one at a time, and nothing is lost; without one, " + EntryAdvice,
	},
	NoLeader: {
		Shared: true,
		Next: "wait a few seconds for an election; if this lasts, start a majority of its voters; " +
			"`sealane backup create --help` says how to recover without one",
	},
	VotersMissing: {Shared: true, Next: "stop no other node while `sealane cluster status` shows this"},
	TooFewCopies: {
		Shared: true,
		Next: "start any node that is down, activate any that is drained, " +
			"and wait while replicas are being filled; " +
			"otherwise add a node with `sealane cluster invite NAME --reason TEXT` or `sealane serve --join`; " +
			"if five replicas are no longer wanted, run `sealane cluster set-replicas 3 --reason TEXT`",
	},
	ReplicasDiffer: {
		Shared: true,
		Next: "start any node that is down, " +
			"or run `sealane cluster repair --shard N --from ID --reason TEXT` with the node to trust",
	},
	UpgradeUnfinished: {
		Shared: true,
		Next: "start every node with this binary, and remove a lost one with " +
			"`sealane cluster remove ID --gone --reason TEXT`; or go back to the old binary, and upgrade to one " +
			"release after the other",
	},
	ChangesUndone: {
		Shared: true,
		Next: "look for the mistake in `sealane cluster changes`, and run " +
			"`sealane cluster repeat-changes --reason TEXT`, naming it with --leave-out",
	},
	Paused: {
		Shared: true,
		Next:   "run `sealane cluster resume --reason TEXT` once the original cluster is stopped",
	},
	PausedByOperator: {
		Shared: true,
		Next:   "run `sealane cluster resume --reason TEXT` to send the waiting messages",
	},
	UpgradeHeld: {
		Warning: true,
		Shared:  true,
		Next: "deploy publishers that use the field versions, check the subscribers that " +
			"`sealane cluster upgrade --dry-run` names, and run `sealane cluster upgrade --reason TEXT`",
	},
	NamespacesPaused: {
		Warning: true,
		Shared:  true,
		Next:    "run `sealane namespace resume NAME --reason TEXT` to send the waiting messages",
	},
	PausePending: {
		Shared: true,
		Next:   "bring that shard back, as the other findings say; it then takes the change by itself",
	},
	ZoneHoldsMajority: {
		Shared: true,
		Next:   "wait until `sealane cluster status` shows no replica on the move; start any node that is down",
	},

	DiskFilling: {Warning: true, Next: showDisk},
	DiskTooSmall: {
		Warning: true,
		Next:    "enlarge the volume, or shorten a retention; `sealane cluster disk` shows what keeps the most",
	},
	ErasureOverdue: {
		Warning: true,
		Next:    "do as the cause says; `sealane operation get ID` shows the nodes that are done",
	},
	BackupFailed:      {Warning: true, Next: checkBackup},
	OutboxFailing:     {Warning: true, Next: "see the log of NODE, and `sealane outbox status`"},
	BackupOverdue:     {Warning: true, Shared: true, Next: checkBackup},
	ArchiveFailing:    {Warning: true, Next: checkArchive},
	ArchiveBehind:     {Warning: true, Shared: true, Next: takeBase},
	ComparisonOverdue: {Warning: true, Shared: true, Next: compareNow},
	CertificateEnding: {Warning: true, Next: replaceTLS},
	ArchiveUndecided: {
		Warning: true,
		Shared:  true,
		Next: "start every node with --backup-continuous=true and a location that all share, so that a restore " +
			"lacks only seconds; or with --backup-continuous=false, so that it lacks all since the last backup",
	},
	OutboxSingleRelay: {
		Warning: true,
		Shared:  true,
		Next:    "give another node that database in outbox-database and that outbox-namespace, and restart it",
	},
	BackupUnattended: {
		Warning: true,
		Shared:  true,
		Next:    "give the running nodes the same backup settings and credentials, and restart them one at a time",
	},
	ZonesNotSpread: {
		Warning: true,
		Shared:  true,
		Next:    "add nodes in other zones, so that there are at least three; `sealane cluster status` shows them",
	},
	RemovalHeld: {
		Warning: true,
		Next:    "if `date` is wrong there, correct it and run `sealane cluster reset-clock --reason TEXT`",
	},
	SettingIgnored: {Warning: true, Next: "do as the cause says; `sealane serve --help` describes the settings"},
	SettingsDiffer: {Warning: true, Next: "give all nodes the same value, and restart those that change"},
	AdmissionOpen: {
		Warning: true,
		Next:    "start every node with --cluster-key and the same file; `sealane secret new-key FILE` makes one",
	},
	FileRefused:      {Warning: true, Next: "correct the file; no restart is needed"},
	AccessDiffers:    {Warning: true, Shared: true, Next: sameAccess},
	AuthorityEnding:  {Warning: true, Shared: true, Next: replaceAuthority},
	InvitationUnused: {Warning: true, Shared: true, Next: startInvited},
	IssuerFailing: {
		Warning: true,
		Next:    "check the identity provider, and the issuer in the principals file; API keys work meanwhile",
	},
}

// Fault returns a finding that a node makes about itself.
func Fault(kind Kind, format string, args ...any) *peerv1.Fault {
	return &peerv1.Fault{Kind: string(kind), Cause: fmt.Sprintf(format, args...)}
}

// New returns a finding, without its groups and start time. An unknown kind, as a later release may report, counts as a
// problem of the given node.
func New(kind Kind, node, cause string) *sealanev1.Finding {
	rule := Rules[kind]
	f := &sealanev1.Finding{
		Kind: string(kind), Severity: sealanev1.Severity_PROBLEM, NodeId: node, Cause: cause,
		NextStep: strings.ReplaceAll(rule.Next, "NODE", node),
	}
	if rule.Warning {
		f.Severity = sealanev1.Severity_WARNING
	}
	if rule.Shared {
		f.NodeId = ""
	}
	return f
}
