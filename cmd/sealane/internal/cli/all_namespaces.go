package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
)

// AllNamespacesFlag adds --all-namespaces to a command that visits the namespaces one after another.
func AllNamespacesFlag(c *cobra.Command) {
	c.Flags().Bool("all-namespaces", false, "look in every namespace, one after another; needs the role platform")
}

// AllNamespaces reports whether a command has the flag --all-namespaces, and that flag is on.
func AllNamespaces(cmd *cobra.Command) bool {
	all, _ := cmd.Flags().GetBool("all-namespaces") // false for a command without that flag
	return all
}

// NamespaceNames returns the names of all namespaces, in order.
func (a *App) NamespaceNames(ctx context.Context, c *client.Client) (names []string, err error) {
	req := &sealanev1.ListNamespacesRequest{PageSize: MaxPage}
	for page, err := range a.Pages(ctx, c.Access().ListNamespaces, req) {
		if err != nil {
			return nil, err
		}
		names = append(names, namesOf(page.GetNamespaces())...)
	}
	return names, nil
}

// EachNamespace calls visit for each name until that returns false, and shows the progress. It skips a namespace that
// has been deleted meanwhile. ctx is one that a signal ends.
func (a *App) EachNamespace(ctx context.Context, names []string, visit func(name string) (more bool, err error)) error {
	progress := a.Progress()
	defer a.StatusLine("")
	for i, name := range names {
		progress(fmt.Sprintf("namespace %d of %d: %s", i+1, len(names), name))
		a.SuggestIn(name)
		more, err := visit(name)
		e, _ := client.AsError(err)
		switch {
		case e != nil && e.Reason == client.ReasonNamespaceNotFound:
		case err != nil && ctx.Err() != nil:
			return SignalError(fmt.Sprintf("interrupted in the namespace %s, number %d of %d", name, i+1, len(names)))
		case err != nil:
			return &AboutError{What: "namespace " + name, Err: err}
		case !more:
			return nil
		}
	}
	return nil
}

// PrintAllNamespaces prints the rows of all namespaces as one list, in the order of their names. Its page token is a
// namespace's name, a slash, and that namespace's own token. After an error or a signal it prints what it has read.
func (l List[M]) PrintAllNamespaces(a *App, cmd *cobra.Command, p Paging) error {
	first, token, ours := strings.Cut(p.token, "/")
	if p.token != "" && !ours {
		return Usagef("page-token is not from a list with --all-namespaces")
	}
	return a.Watch(cmd, 0, func(ctx context.Context, c *client.Client) error {
		names, err := a.NamespaceNames(ctx, c)
		if err != nil {
			return err
		}
		start, found := slices.BinarySearch(names, first)
		if !found {
			token = ""
		}
		var rows []M
		var namespaces []string // of each row
		var next string
		err = a.EachNamespace(ctx, names[start:], func(name string) (bool, error) {
			p := Paging{Limit: p.Limit - len(rows), token: token}
			token = ""
			next = name + "/" + p.token
			more, rest, err := l.fetchIn(ctx, a, c.In(name), p)
			if err != nil || p.Limit == 0 {
				return false, err
			}
			rows = append(rows, more...)
			namespaces = append(namespaces, slices.Repeat([]string{name}, len(more))...)
			next = Prefixed(name+"/", rest)
			return rest == "", nil
		})
		if err != nil && len(rows) == 0 { // an empty list would say that there is nothing
			return &AboutError{What: "no row so far; --page-token " + next + " continues", Err: err}
		}
		if a.JSON() {
			return errors.Join(PrintRowsJSON(a, l.Name, rows, next, namespaces...), err)
		}
		t := l.Table(rows)
		t.Prepend("NAMESPACE", namespaces)
		a.PrintRows(t, len(rows), cmp.Or(l.None, "no "+l.Name)+" in "+Count(len(names)-start, "namespace"), next)
		return err
	})
}

// fetchIn reads the rows of one among many namespaces, most of which lack the stream or group that a filter names.
func (l List[M]) fetchIn(ctx context.Context, a *App, c *client.Client, p Paging) ([]M, string, error) {
	rows, next, err := FetchPages(p, func(size int32, token string) ([]M, string, error) {
		ctx, cancel := context.WithTimeout(ctx, a.Timeout)
		defer cancel()
		return l.Page(ctx, c, size, token)
	})
	if e, ok := client.AsError(err); ok && e.Code == codes.NotFound {
		return nil, "", nil
	}
	return rows, next, err
}
