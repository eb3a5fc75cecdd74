package record

// Kind numbers a command. Numbers are part of the log format and are never reused.
type Kind uint8

// The commands of messages, lanes, control operations and the shard itself.
const (
	KindSubmit             Kind = 1
	KindCancel             Kind = 2
	KindReschedule         Kind = 3
	KindInstallDestination Kind = 4
	KindAdmit              Kind = 5
	KindRecordOutcome      Kind = 6
	KindAttachEvidence     Kind = 7
	KindExpire             Kind = 8
	KindLaneEvent          Kind = 9
	KindExportAdmit        Kind = 10
	KindExportOutcome      Kind = 11
	KindControlStep        Kind = 12
	KindTrim               Kind = 13
	KindTick               Kind = 14
	KindRaiseVersion       Kind = 15
)

// The commands of streams and subscriptions, from apply version 8.
const (
	KindPublish       Kind = 16
	KindLease         Kind = 17
	KindSettle        Kind = 18
	KindOwn           Kind = 19
	KindRelay         Kind = 20
	KindSaveRelay     Kind = 21
	KindTrimEntries   Kind = 22
	KindHoldEntries   Kind = 23
	KindNoteConsumers Kind = 24
)

// The commands of clean-up, from apply version 9. They only remove data.
const (
	KindDropPayloads     Kind = 25
	KindRemoveVersions   Kind = 26
	KindEraseDefinitions Kind = 27
)

// The commands of health and notifications, from apply version 9. Each may be repeated at any time.
const (
	KindAdvanceHealth Kind = 38
	KindReportHealth  Kind = 39
	KindWakeRelay     Kind = 40
)

// KindResetClock sets the shard clock back, from apply version 10.
const KindResetClock Kind = 41

// KindReencrypt replaces ciphertexts in installed versions, from apply version 10.
const KindReencrypt Kind = 42

// KindTallyMessages counts what a lane stored before apply version 10.
const KindTallyMessages Kind = 43

// KindSetPauses pauses and resumes the cluster or namespaces, from apply version 13.
const KindSetPauses Kind = 44

// KindWithdraw withdraws events or takes that back, from apply version 15.
const KindWithdraw Kind = 45

// KindForgetFates removes what lanes keep of entries that have left their stream, from apply version 15.
const KindForgetFates Kind = 46
