package cli

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
)

const contextHelp = `A context keeps a cluster's addresses, its authority and your key under a name. Commands use the current
one, or that of --context. Other flags and variables replace parts of it.

With another address, the current context is used only if it has an authority, and the address is not on
loopback. The contexts are in ~/.config/sealane/contexts.json, which only you can read.`

// ContextCommand returns the commands that manage contexts.
func (a *App) ContextCommand() *cobra.Command {
	c := Group("context", "Keep the address and credentials of a cluster under a name",
		a.contextAdd(), a.contextUse(), a.contextList(), a.contextRemove())
	c.Long = contextHelp
	return c
}

// changeContexts builds a command that applies change to the saved contexts, saves them and lists them.
func (a *App) changeContexts(
	use, short string, change func(cmd *cobra.Command, c *Contexts, name string) error,
) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: Args("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			contexts, err := a.Contexts()
			if err != nil {
				return err
			}
			before := contexts.All[args[0]]
			if err := change(cmd, &contexts, args[0]); err != nil {
				return err
			}
			if err := a.SaveContexts(contexts); err != nil {
				return err
			}
			if contexts.All[args[0]].Login == nil { // the context is gone, or has got another credential
				a.revoke(cmd.Context(), before, before.Login)
			}
			return a.printContexts(contexts)
		},
	}
}

func (a *App) contextAdd() *cobra.Command {
	c := a.changeContexts("add NAME --addr HOST:PORT,…",
		"Save a context or change parts of it, and make it the current one",
		func(cmd *cobra.Command, contexts *Contexts, name string) error {
			if name == "" || name == NoContext || len(name) > 253 || name != Printable(name) {
				return Usagef("NAME is %.64q, want 1 to 253 bytes of text other than %q", name, NoContext)
			}
			saved, err := a.withOverrides(contexts.All[name], a.givenAddr(cmd))
			if err != nil {
				return err
			}
			if saved.Addr == "" {
				return Usagef("addr is missing: the gRPC addresses of the nodes")
			}
			for _, path := range []*string{&saved.CA, &saved.Cert, &saved.Key, &saved.TokenFile} {
				if *path == "" {
					continue
				}
				if *path, err = filepath.Abs(*path); err != nil {
					return err
				}
			}
			conn, err := a.open(saved) // validates the files and addresses, without connecting
			if err != nil {
				return err
			}
			contexts.All[name] = saved
			contexts.Current = name
			return conn.Close()
		})
	c.Flags().StringVar(&a.Addr, "addr", client.DefaultAddr,
		"gRPC addresses of nodes, separated by commas (SEALANE_ADDR)")
	a.caller.flags(c)
	return c
}

func (a *App) contextUse() *cobra.Command {
	return a.changeContexts("use NAME", `Make a context the current one; "none" for none`,
		func(_ *cobra.Command, contexts *Contexts, name string) error {
			_, err := contexts.find(name)
			contexts.Current = name
			if name == NoContext {
				contexts.Current = ""
			}
			return err
		})
}

func (a *App) contextRemove() *cobra.Command {
	return a.changeContexts("remove NAME", "Forget a context and its key",
		func(_ *cobra.Command, contexts *Contexts, name string) error {
			_, err := contexts.find(name)
			contexts.Forget(name)
			return err
		})
}

func (a *App) contextList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the contexts", Args: Args(),
		RunE: func(*cobra.Command, []string) error {
			contexts, err := a.Contexts()
			if err != nil {
				return err
			}
			return a.printContexts(contexts)
		},
	}
}

// printContexts lists the contexts without their API keys and tokens.
func (a *App) printContexts(contexts Contexts) error {
	t := NewTable("CURRENT", "NAME", "ADDRESSES", "AUTHORITY")
	for _, name := range slices.Sorted(maps.Keys(contexts.All)) {
		c := contexts.All[name]
		c.APIKey = ""
		if c.Login != nil {
			c.Login = &Login{Issuer: c.Login.Issuer, Name: c.Login.Name}
		}
		contexts.All[name] = c
		current := ""
		if name == contexts.Current {
			current = "*"
		}
		t.Add(current, name, c.Addr, c.CA)
	}
	if a.JSON() {
		return a.PrintRaw(contexts)
	}
	if len(contexts.All) == 0 {
		_, err := fmt.Fprintln(a.Out, "no contexts")
		return err
	}
	t.Print(a.Out)
	return nil
}
