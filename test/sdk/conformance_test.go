package sdk

import (
	"testing"

	"github.com/sealane/sealane/test/support/sdks"
)

// scenarios run for every client. The one that waits longest is first.
var scenarios = []struct {
	name string
	run  func(*scenario)
}{
	{"slow-handler", slowHandler},
	{"blocking", blockingHandlers},
	{"silent-node", silentFirstNode},
	{"not-found", notFoundForAWhile},
	{"stop-deadline", stopDeadline},
	{"stop-down", stopWhileDown},
	{"statuses", proxyStatuses},
	{"foreign", foreignResponses},
	{"nginx", behindNginx},
	{"clocks", wrongClocks},
	{"threads", sharedClient},
	{"handler-timeout", handlerTimeout},
	{"until-idle", untilIdle},
	{"plain", plainCalls},
	{"answers", threeAnswers},
	{"times", publishTimes},
	{"versions", eventVersions},
	{"delayed", nameDelayedPublishes},
	{"results", handlerResults},
	{"lost-responses", lostReadAndFailedAck},
	{"stop", cleanStop},
	{"stall", stalledQueue},
	{"follow", followAndResume},
	{"calls", otherCalls},
}

func TestConformance(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the packages and starts a cluster")
	}
	c := startCluster(t, sdks.Install(t))
	t.Run("scenarios", func(t *testing.T) {
		secured := startSecuredNode(t)
		for _, each := range scenarios {
			for _, l := range c.languages {
				t.Run(each.name+"/"+l.name, func(t *testing.T) {
					t.Parallel()
					each.run(c.newScenario(t, l, each.name))
				})
			}
		}
		for _, l := range c.languages {
			t.Run("tls/"+l.name, func(t *testing.T) {
				t.Parallel()
				credentials(c.newScenario(t, l, "tls"), secured)
			})
		}
		t.Run("tokens", c.tokens)
		c.examples(t, secured)
		c.pythonOnly(t)
	})
	t.Run("forks-audit", c.auditForks)
	t.Run("audit-node", c.nodePrograms)
	t.Run("audit", c.audit) // last, because it kills a node
}
