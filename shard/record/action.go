package record

import "github.com/sealane/sealane/policy"

// ControlAction is what a control operation does in this shard.
type ControlAction uint8

// Actions. Numbers are part of the log and state formats.
const (
	ActionPauseLane       ControlAction = 1
	ActionResumeLane      ControlAction = 2
	ActionResolve         ControlAction = 3
	ActionResetCircuit    ControlAction = 4
	ActionCloseLane       ControlAction = 5
	ActionReplay          ControlAction = 6
	ActionPurge           ControlAction = 7
	ActionRepin           ControlAction = 8
	ActionAbandonExport   ControlAction = 9
	ActionSeek            ControlAction = 10 // from apply version 8
	ActionErase           ControlAction = 11 // from apply version 9
	ActionRecover         ControlAction = 12 // from apply version 9
	ActionDeleteNamespace ControlAction = 13 // from apply version 9
	ActionCancel          ControlAction = 14 // from apply version 11
)

var actionNames = [...]string{
	0:                     "ACTION_UNSPECIFIED",
	ActionPauseLane:       "PAUSE_LANE",
	ActionResumeLane:      "RESUME_LANE",
	ActionResetCircuit:    "RESET_CIRCUIT",
	ActionCloseLane:       "CLOSE_LANE",
	ActionRepin:           "REPIN",
	ActionResolve:         "RESOLVE",
	ActionReplay:          "REPLAY",
	ActionPurge:           "PURGE",
	ActionAbandonExport:   "ABANDON_EXPORT",
	ActionDeleteNamespace: "DELETE_NAMESPACE",
	ActionSeek:            "SEEK",
	ActionErase:           "ERASE",
	ActionRecover:         "RECOVER",
	ActionCancel:          "CANCEL",
}

func (a ControlAction) String() string { return policy.NameOf(a, actionNames[:], actionNames[0]) }
