package clusterapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
)

const maxUpgradeWarnings = 1000

// upgradeWarnings names the subscribers that get several versions of an event, and will get one after the upgrade.
func (s *Service) upgradeWarnings(ctx context.Context, at rules.Version) ([]string, error) {
	if err := access.From(ctx).May(access.Monitor | access.Cluster); err != nil || at.Has(rules.WholeEvents) {
		return nil, err
	}
	s.groups.Control.CatchUp(ctx)
	platform, err := s.defs.Platform()
	if err != nil {
		return nil, err
	}
	versions := definitions.VersionsIn(platform.Settings.GetEventTypes())
	warnings, count, err := s.defs.Subscribers(maxUpgradeWarnings, func(sub *stream.Subscription) bool {
		for name, line := range versions {
			gets := func(version string) bool {
				return sub.Filter.MatchesType(stream.Labels{EventType: version, Versions: line}, 0)
			}
			if gets(name) && slices.ContainsFunc(line[:slices.Index(line, name)], gets) {
				return true
			}
		}
		return false
	})
	for i := range warnings {
		warnings[i] += " gets several versions of an event, and will get only one"
	}
	if count > len(warnings) {
		warnings = append(warnings, fmt.Sprintf("so do %d more", count-len(warnings)))
	}
	return warnings, err
}
