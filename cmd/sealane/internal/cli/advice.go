package cli

import (
	"google.golang.org/grpc/codes"

	"github.com/sealane/sealane/client"
)

// adviceByReason maps the reason of a refusal to the advice that is printed with the error.
var adviceByReason = map[string]string{
	"NOT_IN_PREVIEW": "a new dry run counts what has come since",
	"DESTINATION_NOT_FOUND": "`sealane destination list` shows what there is; " +
		"`sealane destination apply -f FILE` registers one",
	"CREDENTIAL_REQUIRED": "say who calls: `sealane login`, --api-key FILE or SEALANE_API_KEY, " +
		"or a certificate with --tls-cert and --tls-key",
	"TOKEN_INVALID":   "a person runs `sealane login` again; a service needs a token for the issuer's audience",
	"SIGN_IN_REFUSED": "`sealane login` signs in again",
	"NO_RULE_MATCHES": "ask an administrator for the group or the rule that gives access; " +
		"`sealane login` then signs in again",
	"ISSUER_UNAVAILABLE": "try again later; an API key works meanwhile, with --api-key FILE, " +
		"or after `sealane logout` if the context has one",
	"CREDENTIAL_INVALID": "the key or certificate is unknown, revoked or expired, or its namespace is deleted: " +
		"an administrator sees that with `sealane api-key list --all-namespaces`, " +
		"and replaces a lost key of its own with `sealane cluster recover-access`",
	"ROLE_REQUIRED":       "use the credential of somebody who has that role",
	"NAMESPACE_NOT_FOUND": "`sealane namespace list` shows what there is; check --namespace and SEALANE_NAMESPACE",
	"QUOTA_EXCEEDED": "`sealane namespace get NAME` shows the quota and the use; " +
		"`sealane namespace update` changes it",
	"MESSAGE_NOT_FOUND":     "check the id; `sealane message list` shows messages",
	"DEAD_LETTER_NOT_FOUND": "it has not failed; `sealane message get ID` tells its story",
	"INVALID_ID":            "copy the id whole: msg_ and 48 characters, with its checksum",
	"NOT_IN_BACKUP":         "the cluster was restored from an older backup; ask the old cluster, if it still runs",
	"BACKUP_RUNNING":        "wait for the other backup, or name another node with --addr",
	"CLUSTER_NOT_PAUSED":    "it sends already; `sealane overview` shows what stops a destination",
	"CANCELLATION_RUNNING":  "`sealane operation get ID` shows its progress; --force does not wait for it",
	"NAMESPACE_DELETED": "during its grace, `sealane namespace restore NAME --reason TEXT` brings it back, " +
		"and `sealane namespace delete NAME --now --reason TEXT` frees its name",
	"FOREIGN_INCARNATION": "the id belongs to another cluster, or to an in-memory node that has ended",
	"DESTINATION_IN_USE": "wait until its messages have ended, " +
		"or dead-letter them with `sealane destination delete NAME --force --reason TEXT`; " +
		"if the error names a subscription, delete that with `sealane subscription delete NAME`",
	"MESSAGE_HELD": "`sealane message get ID` shows what needs it; " +
		"an export that will never succeed is given up with `sealane deadletter abandon-export`",
	"UPGRADE_REQUIRED":   "`sealane cluster status` on a node with the new binary says what the upgrade waits for",
	"SPREAD_FIXED":       "lane.spread is fixed at the first apply: leave it as it is, or use another name",
	"INVALID_PAGE_TOKEN": "start again from the first page, with the same filters throughout",
	"DISK_FULL":          "make room on the node's disk; `sealane cluster disk` shows what uses it",
	"DISK_LOW": "what is stored is safe and is still delivered; " +
		"`sealane cluster disk` shows what uses the space",
	"NOT_IN_THIS_VERSION": "this version does not have that yet",
	"LANE_NOT_FOUND":      "a lane exists once its first message was accepted; `sealane lane list` shows lanes",
	"IDEMPOTENCY_CONFLICT": "the key belongs to another message: " +
		"use a new key, or submit exactly what was submitted first",
	"SUBMIT_BY_PASSED": "the submit came later than it promised; " +
		"check this machine's clock, then submit with a new key",
	"LANE_BACKLOG_FULL": "wait until some are delivered (`sealane lane get NAME`), " +
		"then submit again with the same key",
	"LANE_CLOSED":              "use another destination, or delete this one and apply it again",
	"SWITCHED_OFF":             "`sealane destination on NAME` switches it on",
	"SECRET_HIDDEN":            "`sealane secret rotate NAME --reason TEXT` makes a new secret, and shows it",
	"SECRET_RETIRED":           "in a file, `secret: {generate: true}` keeps the current secret",
	"TOO_LATE":                 "an attempt has begun already; `sealane message get ID` shows how it went",
	"ALREADY_TERMINAL":         "nothing to do: the message has ended; `sealane message get ID` shows how",
	"VERSION_CONFLICT":         "another generation is current; `sealane message get ID` shows which",
	"ATTEMPT_NOT_UNCERTAIN":    "nothing to decide: `sealane message get ID` shows the attempt's outcome",
	"OPERATION_NOT_FOUND":      "check the id; `sealane operation list` shows the operations",
	"OPERATION_DONE":           "nothing to cancel: `sealane operation get ID` shows how it ended",
	"ALLOW_DUPLICATE_REQUIRED": "look at the receiver; --allow-duplicate sends it all the same",
	"EXPIRE_AT_PASSED":         "its sender wanted no attempt this late; --ignore-expire-at sends it all the same",
	"TOO_MANY_OPERATIONS": "wait until some of those under way are done, or cancel some; " +
		"`sealane operation list` shows them as REGISTERED or APPLYING",
	"NODE_NOT_FOUND": "`sealane cluster status` shows the nodes",
	"NODE_CONFLICT": "the name belongs to a node with another data directory: " +
		"remove that one first, or choose another name",
	"NODE_REMOVED": "a removed node never comes back: start it with an empty data directory under another --node-id",
	"NODE_IN_USE":  "wait until its replicas have moved; `sealane cluster status` shows where they are",
	"LAST_NODE":    "add another node first",
	"MEMBERSHIP_CHANGE_FAILED": "`sealane cluster status` shows where replicas are and who leads; " +
		"another change may be under way",
	"NO_TRANSFER_TARGET": "no other voter of that shard can lead now; `sealane cluster status` shows how far they are",
	"NO_REPLICA":         "`sealane cluster status` shows which nodes cannot be reached",
	"LEADER_UNREACHABLE": "ask another node with --addr, or try again in a moment; " +
		"`sealane cluster status` shows who leads",
	"NO_LEADER":           "try again in a moment; `sealane cluster status` shows which shards have a leader",
	"CLUSTER_NOT_FOUNDED": "the cluster begins when every node that --initial-cluster names is running",
	"CLUSTER_UPGRADING":   "`sealane cluster status` says what the upgrade waits for, and the next step",
	"SHARD_FAILED":        "`sealane cluster status` names the entry and the next step; the other shards work",
	"UNKNOWN_SHARD":       "`sealane cluster status` shows the shards",
	"OPERATION_CONFLICT": "`sealane operation get ID` shows the first request; " +
		"choose a new ID only if you want a second operation",
	"LANE_ALREADY_PAUSED": "nothing to do",
	"LANE_ALREADY_OPEN":   "nothing to do",
	"ORDERING_KEY_NOT_SUPPORTED": "give the destination's uncertainty policy a receiver_dedup_window, or hold, " +
		"or submit without an ordering key",

	"STREAM_NOT_FOUND": "`sealane stream list` shows what there is; `sealane stream apply NAME` creates one",
	"SUBSCRIPTION_NOT_FOUND": "`sealane subscription list` shows what there is; " +
		"`sealane subscription apply` creates one",
	"STREAM_FULL": "`sealane stream get NAME` shows what holds its oldest entry; " +
		"or change max_bytes, when_full, retention_maxlen or retention_max_age",
	"STREAM_IN_USE": "first change or delete what publishes to it; " +
		"--force deletes its subscriptions and unread entries with it",
	"SUBSCRIPTION_IN_USE": "wait until `sealane subscription status` shows no work left, or delete it with --force",
	"ALREADY_OWNED":       "stop the other consumer, or wait for it with --standby",
	"OFFSET_OUT_OF_RANGE": "`sealane stream get NAME` shows the first and the last offset of each partition",
}

// adviceByField has advice that depends on the refused field too. Its keys are a reason, a space and the field.
var adviceByField = map[string]string{
	"STREAM_IN_USE retention_maxlen": "wait until `sealane subscription status` shows less lag, " +
		"or apply it with --force",
	"STREAM_IN_USE retention_max_age": "wait until `sealane subscription status` shows less lag, " +
		"or apply it with --force",
	"DESTINATION_IN_USE export": "`sealane lane list --destination NAME` shows why it waits, " +
		"`sealane deadletter abandon-export` gives it up",
	"DESTINATION_IN_USE dead_letter.export.destination": "apply those others without this export first; " +
		"`sealane destination get NAME` shows it",
}

// adviceByCode has the advice by gRPC code, for refusals that neither other table covers.
var adviceByCode = map[codes.Code]string{
	codes.InvalidArgument:   "correct what is named above; the refused request changed nothing",
	codes.ResourceExhausted: "a limit is reached; lower the size or the rate, or try again later",
	codes.Unavailable:       "try again in a moment",
	codes.Unimplemented: "either the node runs an older binary (`sealane cluster status` shows it), " +
		"or --addr is its peer address instead of its --grpc-addr",
	codes.Internal: "this is a fault of the node; its log has the details",
}

// ReasonAdvice says what to do about a refusal with the given reason. It is empty if there is no advice.
func ReasonAdvice(reason string) string { return adviceByReason[reason] }

func advice(e *client.Error) string {
	if s := adviceByField[e.Reason+" "+e.Field]; s != "" {
		return s
	}
	if s := adviceByReason[e.Reason]; s != "" {
		return s
	}
	return adviceByCode[e.Code]
}
