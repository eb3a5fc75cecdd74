// Package svix holds the command that imports a Svix account: its event types, applications and endpoints.
//
// account.go reads the account, convert.go turns its objects into definitions, and importer.go stores those. It
// leaves the endpoints of each application to customer.go.
package svix

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/input"
)

const help = `Copies a Svix account: its event types into the platform's catalog, each application into a namespace,
and each endpoint with its signing secret, headers, filters and state. Nothing in Svix is changed, and no message is
copied.

The token is read from --token-file, or from ` + envToken + `. The caller needs the roles platform and admin.

The command ends with a list of what it could not move, and exits with 1 if a whole object is among that. After an
interruption, run it again: it leaves alone what is already there.`

const (
	envToken = "SVIX_AUTH_TOKEN"
	envURL   = "SVIX_SERVER_URL"

	maxTokenBytes = 16 << 10
	maxParallel   = 64
)

type options struct {
	url, tokenFile, stream          string
	apps                            []string
	parallel                        int
	dryRun, overwrite, intoExisting bool
}

// Command returns the command "svix".
func Command(a *cli.App) *cobra.Command {
	var o options
	c := &cobra.Command{
		Use: "svix", Short: "Import the event types, applications and endpoints of a Svix account", Long: help,
		Args: cli.Args(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			from, err := o.account(a)
			if err := cmp.Or(o.check(), a.CheckTimeout(), err); err != nil {
				return err
			}
			defer from.http.CloseIdleConnections()
			return a.Dial(cmd, func(c *client.Client) error {
				im := &importer{options: o, from: from, to: c, a: a, report: newReport(a)}
				from.waiting = im.report.waiting
				return runAndReport(cmd, im)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.tokenFile, "token-file", "", "file that contains the Svix API token; - is standard input")
	f.StringVar(&o.url, "url", "", "address of Svix's API ("+envURL+"); default: that of the token's region")
	f.StringVar(&o.stream, "stream", "events", "the stream of each customer, which its endpoints read")
	f.StringSliceVar(&o.apps, "app", nil, "only this application, by its ID or uid; may be repeated")
	a.ListFromFile(c, "app", &o.apps, cli.IDKind{Name: "an application's ID or uid", Valid: appName.MatchString})
	f.IntVar(&o.parallel, "parallel", 8, "applications that are copied at a time, 1 to 64")
	f.BoolVar(&o.dryRun, "dry-run", false, "read and check everything, and change nothing")
	f.BoolVar(&o.overwrite, "overwrite", false, "copy imported endpoints again, which undoes their changes in Sealane")
	f.BoolVar(&o.intoExisting, "into-existing", false, "also use namespaces that no import has made")
	a.ConnectionFlags(c)
	return a.ReasonFlag(c)
}

// appName matches the ID or uid of an application in Svix.
var appName = regexp.MustCompile(`^[\w.-]+$`)

func runAndReport(cmd *cobra.Command, im *importer) error {
	ctx, stop := cli.UntilSignal(cmd.Context())
	defer stop()
	failure := im.run(ctx)
	notMoved, err := im.report.print(im.dryRun, failure == nil)
	switch {
	case failure != nil && ctx.Err() != nil:
		return errors.New("the import was interrupted; run the command again to continue")
	case failure != nil:
		return &cli.AboutError{What: "the import has stopped; fix the cause and run the command again", Err: failure}
	case notMoved > 0:
		return fmt.Errorf("%s cannot be moved; the list says why", cli.Count(notMoved, "object"))
	}
	return err
}

func (o *options) check() error {
	if o.parallel < 1 || o.parallel > maxParallel {
		return cli.Usagef("parallel is %d, want 1 to %d", o.parallel, maxParallel)
	}
	if !catalog.ValidObjectName(o.stream) {
		return cli.Usagef("stream is %.80q, want %s", o.stream, catalog.ObjectNameRule)
	}
	if slices.Contains(o.apps, "") {
		return cli.Usagef("app is empty: give an ID or a uid, or leave the flag out")
	}
	return nil
}

func (o *options) account(a *cli.App) (*account, error) {
	token, err := o.token(a)
	if err != nil {
		return nil, err
	}
	address := strings.TrimRight(strings.TrimSpace(cmp.Or(o.url, a.Getenv(envURL), regionOf(token))), "/")
	address = strings.TrimSuffix(address, "/api/v1")
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" || u.User != nil || u.RawQuery != "" {
		return nil, cli.Usagef("url must be an address such as https://api.eu.svix.com")
	}
	if u.Scheme == "http" && !cli.IsLoopback(u.Hostname()+":0") {
		a.Warnf("--url has no TLS, so the token and the secrets cross the network unprotected")
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = o.parallel + 1
	// A redirect could lead the token to another server.
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	caller := &http.Client{Transport: transport, CheckRedirect: noRedirects}
	return &account{url: address, token: token, http: caller}, nil
}

func (o *options) token(a *cli.App) (string, error) {
	token := a.Getenv(envToken)
	if o.tokenFile != "" {
		_, file, err := a.Open("token-file", o.tokenFile)
		if err != nil {
			return "", err
		}
		defer file.Close()
		text, err := input.Text(file, maxTokenBytes)
		if err != nil {
			return "", cli.Usagef("token-file: %w", cli.Cause(err))
		}
		token = string(text)
	}
	token = strings.TrimSpace(token)
	if token == "" || len(token) >= maxTokenBytes || strings.ContainsFunc(token, func(r rune) bool {
		return r <= ' ' || r > unicode.MaxASCII
	}) {
		return "", cli.Usagef("the Svix token is missing, or is not one word: give --token-file FILE or %s", envToken)
	}
	return token, nil
}

// regionOf returns the address of the API for a token of Svix's hosted service, which ends in its region.
func regionOf(token string) string {
	region := token[strings.LastIndexByte(token, '.')+1:]
	if slices.Contains([]string{"us", "eu", "in", "ca", "au"}, region) {
		return "https://api." + region + ".svix.com"
	}
	return "https://api.svix.com"
}
