package streams

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const readHelp = `Shows the entries of one partition, oldest first. With --newest-first or a filter it looks at all partitions, unless
--partition or --after is given, and shows event IDs and idempotency keys too.`

// searchFlags are the flags that turn `stream read` into a search. A search continues by page token.
var searchFlags = []string{
	"newest-first", "all-partitions", "event-type", "idempotency-key", "published-after", "published-before",
	"attribute", "since", "page-token",
}

func registerSearch(a *cli.App, c *cobra.Command, req *sealanev1.ListEntriesRequest, published *cli.Period) {
	f := c.Flags()
	f.BoolVar(&req.NewestFirst, "newest-first", false, "begin with the newest entry")
	f.BoolVar(&req.AllPartitions, "all-partitions", false, "merge all partitions by the time of publishing")
	f.StringVar(&req.EventType, "event-type", "", "only of this event type, or of a prefix such as order.*")
	f.StringVar(&req.IdempotencyKey, "idempotency-key", "", "only those published with this key")
	f.StringVar(&req.Attribute, "attribute", "", "only those with this attribute, such as user=42")
	f.StringVar(&req.PageToken, "page-token", "", "continue an earlier search, with the token that it printed")
	published.Register(a, c, "published")
}

func isSearch(cmd *cobra.Command) bool { return slices.ContainsFunc(searchFlags, cmd.Flags().Changed) }

func searchEntries(
	a *cli.App, cmd *cobra.Command, req *sealanev1.ListEntriesRequest, published cli.Period, limit int,
) (err error) {
	if req.PublishedAfter, req.PublishedBefore, err = published.Bounds("published"); err != nil {
		return err
	}
	if changed := cmd.Flags().Changed; !changed("all-partitions") {
		req.AllPartitions = !changed("partition") && !changed("after")
	}
	return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
		var entries []*sealanev1.Entry
		for held, more := 0, true; more && len(entries) < limit && held < maxBrowseBytes; {
			req.PageSize = int32(min(limit-len(entries), cli.MaxPage))
			page, err := c.Streams().ListEntries(ctx, req)
			if err != nil {
				return err
			}
			for _, e := range page.GetEntries() {
				entries = append(entries, e)
				held += proto.Size(e)
			}
			req.PageToken = page.GetNextPageToken()
			more = page.GetNextPageToken() != ""
		}
		if a.JSON() {
			return cli.PrintRowsJSON(a, "entries", entries, req.GetPageToken())
		}
		t := cli.NewTable("ENTRY", "EVENT ID", "PUBLISHED", "EVENT TYPE", "KEY", "PAYLOAD")
		for _, e := range entries {
			t.Add(e.GetEntryId(), e.GetEventId(), cli.Time(e.GetPublishedAt()),
				typeText(e.GetEventType(), e.GetVersionPayloads(), e.GetWithdrawn()),
				cmp.Or(cli.Printable(e.GetIdempotencyKey()), "-"), entryPreview(e))
		}
		a.PrintRows(t, len(entries), fmt.Sprintf("no entries of %s match", req.GetName()), req.GetPageToken())
		return nil
	})
}
