package streams

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/stream"
)

const (
	// previewBytes is how much of a payload fits in a table.
	previewBytes = 80
	// maxBrowseBytes is the total size at which a listing ends early, since the listing is held in memory.
	maxBrowseBytes = 64 << 20
)

// payloadText shows a payload on one line. Anything but plain text is quoted and escaped, so that it cannot control
// the terminal or pass for another line.
func payloadText(payload []byte) string {
	text := string(payload)
	if text == "" || cli.Printable(text) != text {
		return strconv.Quote(text)
	}
	return text
}

func payloadPreview(payload []byte) string {
	if len(payload) <= previewBytes {
		return payloadText(payload)
	}
	end := previewBytes
	for end > previewBytes-utf8.UTFMax && !utf8.RuneStart(payload[end]) {
		end--
	}
	return fmt.Sprintf("%s... (%d bytes)", payloadText(payload[:end]), len(payload))
}

func entryPreview(e *sealanev1.Entry) string {
	if e.GetErasedAt() != nil {
		return "(erased)"
	}
	if e.GetPayloadHidden() {
		return "(hidden)"
	}
	return payloadPreview(e.GetPayload())
}

// typeText names an event's type and its newer versions, and marks a withdrawn event.
func typeText(eventType string, versions map[string][]byte, withdrawn bool) string {
	text := strings.Join(append([]string{cmp.Or(eventType, "-")}, slices.Sorted(maps.Keys(versions))...), ",")
	if withdrawn {
		text += "(withdrawn)"
	}
	return text
}

func streamRead(a *cli.App) *cobra.Command {
	var req sealanev1.ListEntriesRequest
	var p cli.Paging
	var published cli.Period
	c := &cobra.Command{
		Use: "read STREAM", Short: "Browse or search a stream's entries, without moving any subscription",
		Long: readHelp, Args: cli.Args("STREAM"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := p.Check(); err != nil {
				return err
			}
			req.Name = args[0]
			if isSearch(cmd) {
				return searchEntries(a, cmd, &req, published, p.Limit)
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				after := req.GetAfter()
				found, err := browse(ctx, c, &req, p.Limit)
				if err != nil {
					return err
				}
				if absent := offsetBefore(found); after > 0 && absent > after {
					fmt.Fprintf(a.Err, "offsets up to %d were trimmed, or skipped by a restore\n", absent)
				}
				if a.JSON() {
					return a.PrintJSON(found)
				}
				printEntries(a, req.GetPartition(), found)
				if !cmd.Flags().Changed("partition") {
					hintPartitions(ctx, a, c, req.GetName())
				}
				return nil
			})
		},
	}
	c.Flags().Uint32Var(&req.Partition, "partition", 0, "the partition, from 0")
	c.Flags().Uint64Var(&req.After, "after", 0, "begin after this offset; 0: at the oldest entry")
	c.Flags().IntVar(&p.Limit, "limit", cli.DefaultLimit, "maximum number of entries, 1 to 10000")
	registerSearch(a, c, &req, &published)
	return c
}

// browse reads up to limit entries of one partition, and joins the pages into one response.
func browse(
	ctx context.Context, c *client.Client, req *sealanev1.ListEntriesRequest, limit int,
) (*sealanev1.ListEntriesResponse, error) {
	var entries []*sealanev1.Entry
	for held := 0; ; {
		req.PageSize = int32(min(limit-len(entries), cli.MaxPage))
		page, err := c.Streams().ListEntries(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, e := range page.GetEntries() {
			entries = append(entries, e)
			held += proto.Size(e)
		}
		req.After = page.GetNextAfter()
		if len(page.GetEntries()) == 0 || req.After >= page.GetHead() || len(entries) >= limit ||
			held >= maxBrowseBytes {
			page.Entries = entries
			page.NextPageToken = "" // the user continues with --after instead
			return page, nil
		}
	}
}

func printEntries(a *cli.App, partition uint32, found *sealanev1.ListEntriesResponse) {
	t := cli.NewTable("ENTRY", "PUBLISHED", "EVENT TYPE", "ORDERING KEY", "PAYLOAD")
	for _, e := range found.GetEntries() {
		t.Add(e.GetEntryId(), cli.Time(e.GetPublishedAt()),
			typeText(e.GetEventType(), e.GetVersionPayloads(), e.GetWithdrawn()), cmp.Or(e.GetOrderingKey(), "-"),
			entryPreview(e))
	}
	a.PrintRows(t, len(found.GetEntries()), "no entries", "")
	if len(found.GetEntries()) > 0 && found.GetNextAfter() < found.GetHead() {
		fmt.Fprintf(a.Err, "there is more: --partition %d --after %d\n", partition, found.GetNextAfter())
	}
}

// hintPartitions notes that a stream has more partitions, so that the user does not take partition 0 for the whole
// stream. It prints nothing on an error, since the note is only advice.
func hintPartitions(ctx context.Context, a *cli.App, c *client.Client, name string) {
	resp, err := c.Streams().GetStream(ctx, &sealanev1.GetStreamRequest{Name: name})
	if n := resp.GetStream().GetPartitions(); err == nil && n > 1 {
		fmt.Fprintf(a.Err, "this is only partition 0; choose with --partition, from 0 to %d\n", n-1)
	}
}

func streamEntry(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "entry STREAM ENTRY_ID", Short: "Show an entry and the messages that subscriptions created from it",
		Long: "Shows an entry and the messages that subscriptions created from it. " +
			"ENTRY_ID is such as 0-17, or an event ID.",
		Args: cli.Args("STREAM", "ENTRY_ID"),
		RunE: a.Calling(func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Streams().GetEntry(ctx, &sealanev1.GetEntryRequest{Name: args[0], EntryId: args[1]})
			return a.Print(resp, err, func() error {
				fmt.Fprintf(a.Out, "entry %s of stream %s\n", cmp.Or(resp.GetEntry().GetEntryId(), args[1]), args[0])
				entryTable(resp).Print(a.Out)
				return nil
			})
		}),
	}
}

func entryTable(resp *sealanev1.GetEntryResponse) *cli.Table {
	t := &cli.Table{}
	row := func(name, value string) {
		if value != "" {
			t.Add("  "+name, value)
		}
	}
	row("event", resp.GetEntry().GetEventId())
	if e := resp.GetEntry(); e == nil {
		row("removed", "by retention")
	} else if e.GetErasedAt() != nil {
		row("published", cli.Time(e.GetPublishedAt()))
		row("erased", cli.Time(e.GetErasedAt()))
	} else {
		size, payload := ", "+cli.Count(len(e.GetPayload()), "byte"), payloadText(e.GetPayload())
		if e.GetPayloadHidden() {
			size = ""
			payload = "(hidden)"
		}
		row("published", cli.Time(e.GetPublishedAt())+size+cli.Prefixed(", ", e.GetContentType()))
		if at := e.GetExpireAt(); at != nil {
			row("expires", cli.Time(at))
		}
		if e.GetWithdrawn() {
			row("withdrawn", "only event_store subscriptions get it")
		}
		row("event type", e.GetEventType())
		row("origin", e.GetOriginStream())
		row("key", e.GetIdempotencyKey())
		row("ordering key", e.GetOrderingKey())
		row("traceparent", e.GetTraceparent())
		for _, name := range slices.Sorted(maps.Keys(e.GetAttributes())) {
			row("attribute", name+"="+e.GetAttributes()[name])
		}
		row("payload", payload)
		for _, name := range slices.Sorted(maps.Keys(e.GetVersionPayloads())) {
			row("version", name+"="+payloadText(e.GetVersionPayloads()[name]))
		}
	}
	for _, m := range resp.GetMessages() {
		row("message", m.GetMessageId()+" of "+m.GetSubscription())
	}
	if resp.GetMessagesCapped() {
		row("messages", "there are more than these")
	} else if len(resp.GetMessages()) == 0 {
		row("messages", "none")
	}
	return t
}

// offsetBefore returns the offset before the first entry of a page. It cannot be counted back from the last one,
// because a restore leaves a gap in the offsets.
func offsetBefore(page *sealanev1.ListEntriesResponse) uint64 {
	if len(page.GetEntries()) == 0 {
		return page.GetNextAfter()
	}
	first, _ := stream.ParseEntryID(page.GetEntries()[0].GetEntryId())
	return max(first.Offset, 1) - 1
}
