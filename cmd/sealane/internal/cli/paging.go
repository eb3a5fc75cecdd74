package cli

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/sealane/sealane/client"
)

// Bounds of a list's --limit.
const (
	DefaultLimit = 100
	maxLimit     = 10_000
	MaxPage      = 1000
)

// Paging holds the flags --limit and --page-token of a list command.
type Paging struct {
	Limit int
	token string
}

func (p *Paging) Register(c *cobra.Command) {
	c.Flags().IntVar(&p.Limit, "limit", DefaultLimit, "maximum number of rows, 1 to 10000")
	c.Flags().StringVar(&p.token, "page-token", "", "continue an earlier list, with the token that it printed")
}

func (p Paging) Check() error {
	if p.Limit < 1 || p.Limit > maxLimit {
		return Usagef("limit is %d, want 1 to %d", p.Limit, maxLimit)
	}
	return nil
}

// Pages iterates over all pages of a list, and stops after an error. Each call has --timeout. It advances the
// page_token of req.
func (a *App) Pages[Request proto.Message, Page interface{ GetNextPageToken() string }](
	ctx context.Context, list func(context.Context, Request, ...grpc.CallOption) (Page, error), req Request,
) iter.Seq2[Page, error] {
	return func(yield func(Page, error) bool) {
		m := req.ProtoReflect()
		for {
			page, err := a.Invoke(ctx, list, req)
			if !yield(page, err) || err != nil || page.GetNextPageToken() == "" {
				return
			}
			m.Set(m.Descriptor().Fields().ByName("page_token"), protoreflect.ValueOfString(page.GetNextPageToken()))
		}
	}
}

// FetchPages reads pages up to the limit. next is the token of the following page, and is empty after the last.
func FetchPages[T any](
	p Paging, page func(size int32, token string) ([]T, string, error),
) (rows []T, next string, err error) {
	next = p.token
	for len(rows) < p.Limit {
		var more []T
		more, next, err = page(int32(min(p.Limit-len(rows), MaxPage)), next)
		if err != nil {
			return nil, "", err
		}
		rows = append(rows, more...)
		if next == "" {
			break
		}
	}
	return rows, next, nil
}

// PrintRows prints a list's table, or the text none if it is empty, and the token of the next page.
func (a *App) PrintRows(t *Table, rows int, none, next string) {
	switch {
	case rows == 0:
		a.PrintEmpty(none)
	case t.Fitted:
		t.PrintFitted(a.Out)
	default:
		t.Print(a.Out)
	}
	if next != "" {
		fmt.Fprintf(a.Err, "there is more: --page-token %s\n", next)
	}
}

// PrintEmpty prints the text that stands for a list without rows.
func (a *App) PrintEmpty(text string) {
	a.FoundNothing()
	fmt.Fprintln(a.Err, text)
}

// FoundNothing makes the command end with a hint at other namespaces, if the user may have forgotten them.
func (a *App) FoundNothing() { a.foundNothing = true }

// List describes a command that reads pages of objects, and prints them as a table.
type List[M proto.Message] struct {
	Name  string // the objects' plural name, which is their key in JSON
	None  string // the text for an empty list; default: "no" and Name
	Page  func(ctx context.Context, c *client.Client, size int32, token string) ([]M, string, error)
	Table func(rows []M) *Table
	Notes func(ctx context.Context, c *client.Client, rows []M) // follow the table; may be nil

	AllNamespaces bool // offer the flag --all-namespaces
}

// Command builds the command `list`. If the command has flags of its own, its PreRunE can check them.
func (l List[M]) Command(a *App, short string) *cobra.Command {
	var p Paging
	c := &cobra.Command{
		Use: "list", Short: short, Args: Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := p.Check(); err != nil {
				return err
			}
			if l.AllNamespaces && AllNamespaces(cmd) {
				return l.PrintAllNamespaces(a, cmd, p)
			}
			return a.Call(cmd, func(ctx context.Context, c *client.Client) error {
				rows, next, err := FetchPages(p, func(size int32, token string) ([]M, string, error) {
					return l.Page(ctx, c, size, token)
				})
				if err != nil {
					return err
				}
				if cmd.Flag("destination") != nil {
					a.WarnOfUnknownDestination(ctx, c, cmd, len(rows))
				}
				if a.JSON() {
					return PrintRowsJSON(a, l.Name, rows, next)
				}
				a.PrintRows(l.Table(rows), len(rows), cmp.Or(l.None, "no "+l.Name), next)
				if l.Notes != nil {
					l.Notes(ctx, c, rows)
				}
				return nil
			})
		},
	}
	p.Register(c)
	if l.AllNamespaces {
		AllNamespacesFlag(c)
	}
	return c
}

// Columns returns a List's Table that has one row for each object.
func Columns[M any](head []string, row func(M) []string) func([]M) *Table {
	return func(objects []M) *Table {
		t := NewTable(head...)
		for _, m := range objects {
			t.Add(row(m)...)
		}
		return t
	}
}
