package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/internal/secrecy/conceal"
	"github.com/sealane/sealane/internal/stream"
)

// SendState says in a word or two how a destination, a lane or a group is doing.
func SendState(s *sealanev1.SendStatus) string {
	if s == nil {
		return "-"
	}
	return strings.ToLower(strings.ReplaceAll(s.GetState().String(), "_", " "))
}

// StopText returns the sentence of a stop, with who has set it and why.
func StopText(s *sealanev1.Stop) string {
	text := strings.TrimSuffix(s.GetExplanation(), ".")
	if s.GetActor() == conceal.Hidden {
		text += " (by the provider)"
	} else if s.GetActor() != "" {
		text += " (" + s.GetActor() + Prefixed(": ", s.GetReason()) + ")"
	}
	return Printable(text + ".")
}

// WhyNotSending returns a table's cell with all stops, or else what the lane is doing.
func WhyNotSending(s *sealanev1.SendStatus, l *sealanev1.Lane) string {
	if s.GetState() == sealanev1.SendState_DELETED && len(s.GetStops()) == 0 {
		return "the destination was deleted"
	}
	var texts []string
	for _, stop := range s.GetStops() {
		texts = append(texts, StopText(stop))
	}
	return cmp.Or(strings.Join(texts, " "), l.GetHoldExplanation())
}

// WaitText returns the explanation of a wait, with who has set each of its stops.
func WaitText(explanation string, w *sealanev1.Waiting) string {
	text := Printable(explanation)
	for _, s := range w.GetStops() {
		text = strings.Replace(text, Printable(s.GetExplanation()), StopText(s), 1)
	}
	return text
}

// actionEffects says what the command of a stop does, by the stop's action.
var actionEffects = map[string]string{
	"restore_namespace": "restores the namespace",
	"resume_cluster":    "resumes the cluster",
	"resume_namespace":  "resumes the namespace",
	"resume_lane":       "ends the pause",
	"switch_on":         "switches it on",
	"recover":           "enables it, and sends what it has missed",
}

// Backlog formats how much waits for a destination or a subscription, or "-" if that is not known.
func Backlog(b *sealanev1.Backlog) string {
	if b == nil {
		return "-"
	}
	return AtLeast(b.GetCount(), b.GetAtLeast())
}

// StopRemedy returns the command for a stop with what it does, or "".
func StopRemedy(s *sealanev1.Stop) string {
	command := Printable(s.GetCommand())
	if command == "" {
		return ""
	}
	return "`" + command + "` " + cmp.Or(actionEffects[s.GetAction()], "shows more")
}

var newEventsTexts = map[sealanev1.NewEvents_Value]string{
	sealanev1.NewEvents_WAIT:    "New events wait.",
	sealanev1.NewEvents_SKIPPED: "New events are skipped, and submits are refused.",
	sealanev1.NewEvents_REFUSED: "New events are refused.",
}

// PrintStops prints a line for each stop, and one that says what becomes of new events. Each begins with prefix.
func (a *App) PrintStops(w io.Writer, prefix string, stops []*sealanev1.Stop) {
	var fate sealanev1.NewEvents_Value
	for _, s := range stops {
		fate = max(fate, s.GetNewEvents())
		remedy := a.Advice(StopRemedy(s))
		if strings.HasPrefix(s.GetCommand(), a.running+" ") {
			remedy = ""
		}
		fmt.Fprintln(w, prefix+StopText(s)+Prefixed(" ", remedy))
	}
	if text := newEventsTexts[fate]; text != "" {
		fmt.Fprintln(w, prefix+text)
	}
}

// SummaryOf returns the summary of one destination, or nil if there is no such destination.
func SummaryOf(ctx context.Context, c *client.Client, name string) (*sealanev1.DestinationSummary, error) {
	// The API filters only by prefix. If the destination exists, its name sorts first among those with that prefix.
	resp, err := c.Query().ListDestinationSummaries(ctx, &sealanev1.ListDestinationSummariesRequest{
		NamePrefix: name,
		PageSize:   1,
	})
	if rows := resp.GetDestinations(); len(rows) > 0 && rows[0].GetName() == name {
		return rows[0], nil
	}
	return nil, err
}

// SetStops returns the stops that somebody has set on a destination or a group, or that the system has. They only
// accompany another result, so it waits briefly, and returns none if the read fails.
func SetStops(ctx context.Context, c *client.Client, name string) []*sealanev1.Stop {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var status *sealanev1.SendStatus
	if stream.IsSubscription(name) {
		resp, _ := c.Subscriptions().GetSubscription(ctx, &sealanev1.GetSubscriptionRequest{Name: stream.Name(name)})
		status = resp.GetSubscription().GetSendStatus()
	} else {
		summary, _ := SummaryOf(ctx, c, name)
		status = summary.GetSendStatus()
	}
	followsTraffic := func(s *sealanev1.Stop) bool { return s.GetCause() >= sealanev1.StopCause_FAILING }
	return slices.DeleteFunc(status.GetStops(), followsTraffic)
}

// NoteRemainingStops tells somebody who takes an action on a destination or a group what else stops it.
func (a *App) NoteRemainingStops(ctx context.Context, c *client.Client, name, action string) {
	stops := slices.DeleteFunc(SetStops(ctx, c, name), func(s *sealanev1.Stop) bool {
		return s.GetAction() == action || action == "resume_lane" && s.GetCause() == sealanev1.StopCause_DISABLED
	})
	if len(stops) > 0 {
		fmt.Fprintf(a.Err, "%s still sends nothing:\n", Printable(name))
		a.PrintStops(a.Err, "  ", stops)
	}
}
