package shardtest

import (
	"fmt"

	"github.com/sealane/sealane/policy"
	"github.com/sealane/sealane/shard/command"
)

// withOutageRules makes a log entry use the features for failing receivers, which came with apply version 8. The entry
// must follow the RaiseVersion.
func (t *Traffic) withOutageRules(e *command.Entry) {
	if e.Index == t.RaiseAt+1 && t.oneIn(2) {
		var installs []command.Command
		for _, d := range Destinations() {
			t.versions[d.Name]++
			d.Version = t.versions[d.Name]
			installs = append(installs, &command.InstallDestination{Destination: d})
		}
		e.Commands = append(installs, e.Commands...)
	}
	for _, c := range e.Commands {
		switch c := c.(type) {
		case *command.InstallDestination:
			d := &c.Destination
			d.Target = fmt.Append(nil, "credentials ", d.Version)
			d.ExportExpired = d.Version%2 == 0
			if !t.oneIn(4) {
				d.Retry.Preset = policy.PresetStandard
				d.Circuit.Adaptive = !t.oneIn(4)
				d.Circuit.OnServerErrors = !t.oneIn(4)
				if d.Version%2 == 0 { // only the preset's own number of attempts gets extra ones
					d.Retry.MaxAttempts = policy.StandardRetry().MaxAttempts
				}
			}
		case *command.Admit:
			if t.oneIn(10) {
				c.CredentialsVersion = uint64(1 + t.pick(4))
			}
		case *command.RecordOutcome:
			if o := &c.Outcome; o.SideEffect != policy.Published && t.oneIn(3) {
				o.SideEffect = policy.NotPublished
				o.Disposition = policy.LaneUnavailable
				o.Evidence.ErrorClass = []string{"HTTP_401", "HTTP_404", "HTTP_503", "STATUS_RULE_LANE"}[t.pick(4)]
				if o.Evidence.ErrorClass == "HTTP_503" {
					o.Disposition = policy.MessageRetriable
				}
			}
		case *command.LaneEvent:
			if t.oneIn(4) {
				c.Event = []command.LaneEventKind{command.LaneTryNow, command.LaneWake}[t.pick(2)]
			}
		}
	}
}
