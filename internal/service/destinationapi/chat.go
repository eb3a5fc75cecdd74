package destinationapi

import (
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/phrase/warning"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// unsuitedForChat returns the platform's defaults that an endpoint with a format does not get. They are written for
// customers' own servers, and may contradict the format, or have a higher rate than its service takes.
func unsuitedForChat(d, defaults *sealanev1.Destination) []string {
	limit := chat.Named(d.GetHttp().GetFormat()).RatePerMinute()
	if limit == 0 {
		return nil
	}
	unsuited := []string{
		"http.method", "uncertainty.probe", "uncertainty.receiver_dedup_window", "lane.rate_per_second",
	}
	if defaults.GetLane().GetRatePerMinute() > limit {
		unsuited = append(unsuited, "lane.rate_per_minute")
	}
	return unsuited
}

// workflowWarning warns about a new URL that may be a Teams workflow's, and has no format. Such a workflow answers 202
// to any JSON, so no attempt would show the mistake.
func workflowWarning(current, next *sealanev1.HttpTarget) warning.List {
	unchanged := current.GetUrl() == next.GetUrl() && current.GetFormat() == next.GetFormat()
	if unchanged || next.GetFormat() != "" || !chat.IsWorkflow(next.GetUrl()) {
		return nil
	}
	const problem = "is not set, so the payload is sent as it is; if the URL is a Teams workflow's, " +
		"it accepts each event and posts nothing unless the format is teams"
	return warning.List{warning.About(warning.FormatMissing, "http.format", problem)}
}
