package cli

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/sealane/sealane/client"
)

// Bounds of --timeout.
const (
	DefaultTimeout = 10 * time.Second
	maxTimeout     = 10 * time.Minute
)

// EnvNamespace is the environment variable that sets the default of --namespace.
const EnvNamespace = "SEALANE_NAMESPACE"

// entersNamespace is the annotation on a --namespace flag that ClientFlags has added. It tells that flag from a
// command's own flag of the same name.
const entersNamespace = "enters-namespace"

// ClientFlags gives a command the flags of a client that acts in a namespace.
func (a *App) ClientFlags(commands ...*cobra.Command) {
	a.ConnectionFlags(commands...)
	for _, c := range commands {
		c.Flags().StringVar(&a.namespace, "namespace", "",
			"namespace to act in, which needs the role platform; default: that of the credential ("+EnvNamespace+")")
		c.Flags().Lookup("namespace").Annotations = map[string][]string{entersNamespace: nil}
	}
}

// ClientGroup is Group for commands that all take ClientFlags.
func (a *App) ClientGroup(use, short string, commands ...*cobra.Command) *cobra.Command {
	a.ClientFlags(commands...)
	return Group(use, short, commands...)
}

// ConnectionFlags is ClientFlags without --namespace, for a command that names namespaces in its own way.
func (a *App) ConnectionFlags(commands ...*cobra.Command) {
	for _, c := range commands {
		a.clusterFlags(c)
		DurationVar(c.Flags(), &a.Timeout, "timeout", DefaultTimeout, "how long to wait for a response, 1ms to 10m")
		a.caller.flags(c)
		if c.Annotations == nil {
			c.Annotations = map[string]string{}
		}
		c.Annotations[connects] = "yes"
	}
}

// LoginFlags gives a command the flags that select a cluster, without those of a credential.
func (a *App) LoginFlags(c *cobra.Command) {
	a.clusterFlags(c)
	a.caller.transportFlags(c)
}

func (a *App) clusterFlags(c *cobra.Command) {
	c.Flags().StringVar(&a.Addr, "addr", client.DefaultAddr,
		"gRPC addresses of nodes, separated by commas (SEALANE_ADDR)")
	c.Flags().StringVar(&a.context, "context", "",
		"context to use in place of the current one, or none ("+envContext+")")
}

// Call runs f with a client for the cluster, under a context that ends after --timeout.
func (a *App) Call(cmd *cobra.Command, f func(ctx context.Context, c *client.Client) error) error {
	if err := a.CheckTimeout(); err != nil {
		return err
	}
	return a.Dial(cmd, func(c *client.Client) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), a.Timeout)
		defer cancel()
		return f(ctx, c)
	})
}

// Calling returns the RunE of a command that does nothing but Call.
func (a *App) Calling(
	f func(ctx context.Context, c *client.Client, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.Call(cmd, func(ctx context.Context, c *client.Client) error { return f(ctx, c, args) })
	}
}

// Invoke makes one call within --timeout, for a command whose calls together may take longer.
func (a *App) Invoke[Request, Response any](
	ctx context.Context, method func(context.Context, Request, ...grpc.CallOption) (Response, error), req Request,
) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	return method(ctx, req)
}

// CheckTimeout validates --timeout.
func (a *App) CheckTimeout() error {
	if a.Timeout < time.Millisecond || a.Timeout > maxTimeout {
		return Usagef("timeout is %s, want 1ms to 10m", a.Timeout)
	}
	return nil
}

// Dial runs f with a client for the cluster that the flags, the environment and the saved Context select.
func (a *App) Dial(cmd *cobra.Command, f func(c *client.Client) error) error {
	a.running = cmd.CommandPath()
	target, err := a.Target(cmd)
	if err != nil {
		return err
	}
	if target.Login != nil { // an early renewal reports its own error, and no call's timeout cuts it short
		if target.Login, err = a.renewLogin(cmd.Context(), target); err != nil {
			return err
		}
	}
	return a.DialTarget(target, func(c *client.Client) error {
		err := f(a.inNamespace(cmd, c))
		a.hintAtNamespaces(cmd, c, err)
		return err
	})
}

// Target returns the cluster and the credentials that the flags, the environment and the saved Context select.
func (a *App) Target(cmd *cobra.Command) (Context, error) {
	addr := a.givenAddr(cmd)
	target, err := a.chooseContext(addr)
	if err != nil {
		return target, err
	}
	if target, err = a.withOverrides(target, addr); err != nil {
		return target, err
	}
	if target.hasToken() {
		target.APIKey = ""
	}
	a.savedAddr = addr == "" && target.Addr != ""
	if _, set := a.LookupEnv(envAddr); addr == "" && (set || cmd.Flags().Changed("addr")) {
		target.Addr = "" // let Dial refuse an empty address, which most likely comes from an unset shell variable
	} else {
		target.Addr = cmp.Or(target.Addr, a.Addr)
	}
	return target, nil
}

// DialTarget runs f with a client for the addresses and credentials in target.
func (a *App) DialTarget(target Context, f func(c *client.Client) error) error {
	a.Addr = target.Addr
	c, err := a.open(target)
	if err != nil {
		return err
	}
	err = f(c)
	if closed := c.Close(); err == nil {
		err = closed
	}
	return err
}

const envAddr = "SEALANE_ADDR"

// givenAddr returns the address from --addr or else SEALANE_ADDR, or "" if neither is set.
func (a *App) givenAddr(cmd *cobra.Command) string {
	if cmd.Flags().Changed("addr") {
		return a.Addr
	}
	return a.Getenv(envAddr)
}

func (a *App) open(target Context) (*client.Client, error) {
	options, err := a.options(target)
	if err != nil {
		return nil, err
	}
	switch {
	case target.APIKey != "":
		options.APIKey = target.APIKey
	case target.Login != nil:
		options.Token = a.loginToken(target)
	case target.token != "":
		options.Token = func(context.Context) (string, error) { return target.token, nil }
	default:
		if err := checkTokenFile(target.TokenFile); err != nil {
			return nil, err
		}
		options.TokenFile = target.TokenFile
	}
	return dial(target.Addr, options)
}

// options returns a client's options without an API key or a token.
func (a *App) options(target Context) (client.Options, error) {
	secured, err := target.tls()
	if err != nil {
		return client.Options{}, err
	}
	options := client.Options{
		RetryFor: min(max(a.Timeout, time.Millisecond), client.MaxRetryFor), FailFast: true,
		TLS: secured, AllowPlaintext: target.Plaintext,
	}
	if a.Dialer != nil {
		options.DialOptions = []grpc.DialOption{grpc.WithContextDialer(a.Dialer)}
	}
	if a.reason != nil {
		options.DialOptions = append(options.DialOptions, grpc.WithChainUnaryInterceptor(a.reason.intercept))
	}
	return options, nil
}

func dial(addr string, options client.Options) (*client.Client, error) {
	c, err := client.Dial(addr, options)
	if err != nil {
		return nil, &UsageError{err, "for example --addr " + client.DefaultAddr + ", or several separated by commas"}
	}
	return c, nil
}

// inNamespace returns a client for the namespace in --namespace or SEALANE_NAMESPACE, if the command has that flag.
func (a *App) inNamespace(cmd *cobra.Command, c *client.Client) *client.Client {
	flag := cmd.Flags().Lookup("namespace")
	if flag == nil {
		return c
	}
	if _, enters := flag.Annotations[entersNamespace]; !enters {
		return c
	}
	if !flag.Changed {
		a.namespace = a.Getenv(EnvNamespace)
	}
	if a.namespace == "" {
		return c
	}
	return c.In(a.namespace)
}

// SuggestIn names the namespace for the commands that are suggested from now on, if a command has found it by itself.
func (a *App) SuggestIn(namespace string) { a.suggestedNamespace = namespace }

// Namespace returns the namespace that the user has chosen, or else default.
func (a *App) Namespace() string { return cmp.Or(a.namespace, "default") }

// FoundNamespace returns the namespace of SuggestIn, unless it is default, or the user has chosen it.
func (a *App) FoundNamespace() string {
	if a.suggestedNamespace == a.namespace || a.suggestedNamespace == "default" {
		return ""
	}
	return a.suggestedNamespace
}

// TakeNamespace reports whether --namespace or SEALANE_NAMESPACE has a value that the command gives a meaning of its
// own. If so, the command's calls act in the namespace of the credential.
func (a *App) TakeNamespace(cmd *cobra.Command, value string) bool {
	flag := cmd.Flags().Lookup("namespace")
	given := a.namespace
	if !flag.Changed {
		given = a.Getenv(EnvNamespace)
	}
	if given == value {
		delete(flag.Annotations, entersNamespace)
	}
	return given == value
}

// plainWord matches text that a shell reads as one word without quotes.
var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellWord quotes text for a shell if necessary.
func ShellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// AddrFlagFor returns the --addr flag for a node, with a leading space. It is empty for the default address.
func AddrFlagFor(addr string) string {
	if addr == client.DefaultAddr {
		return ""
	}
	return " --addr " + addr
}
