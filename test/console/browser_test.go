package console

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/chromedp/cdproto"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/sealane/sealane/test/support/chromium"
	"github.com/sealane/sealane/test/support/programs"
	"github.com/sealane/sealane/test/support/testwait"
)

//go:embed testdata/user.js
var userScript string

// The tests share one browser and do not run in parallel: the console does not refresh in a background tab.
var (
	sharedBrowser context.Context
	stopBrowser   = func() {}
)

func TestMain(m *testing.M) {
	defer func() { stopBrowser() }()
	programs.PrepareForCheck(programs.Node)
	m.Run()
}

func browser(t testing.TB) context.Context {
	t.Helper()
	if sharedBrowser != nil {
		return sharedBrowser
	}
	publicKey := sha256.Sum256(nodeCert.TLS.Leaf.RawSubjectPublicKeyInfo)
	sharedBrowser, stopBrowser = chromium.Start(t,
		chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(publicKey[:])))
	return sharedBrowser
}

// tab is a user's tab. Its steps are the functions of testdata/user.js, each repeated until it succeeds.
type tab struct {
	t        testing.TB
	ctx      context.Context
	framed   bool // its steps act in the page's one frame
	finished bool
}

// visit opens the console at a path, without signing in.
func (n *node) visit(path string) *tab {
	n.t.Helper()
	return n.browse("https://" + n.server.HTTPAddr() + "/#/" + path)
}

func (n *node) browse(url string) *tab {
	u := browse(n.t, url)
	n.tabs = append(n.tabs, u)
	return u
}

// browse opens a URL in a new tab. The test fails if a script throws or violates the policy.
func browse(t testing.TB, url string) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(browser(t))
	t.Cleanup(cancel)
	u := &tab{t: t, ctx: ctx}
	for _, world := range []string{"", userWorld} {
		script := page.AddScriptToEvaluateOnNewDocumentParams{Source: userScript, WorldName: world}
		must(chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument, script))
	}
	u.run(chromedp.EmulateViewport(1440, 900), chromedp.Navigate(url))
	t.Cleanup(u.finish)
	return u
}

// finish reports the problems that the tab's pages have had. Later ones no longer count.
func (u *tab) finish() {
	if u.finished {
		return
	}
	u.finished = true
	if problems := evaluate[string](u, `sessionStorage.problems ?? ""`); problems != "" {
		u.t.Errorf("the page had problems: %s", problems)
	}
}

// userWorld is where the steps run in a frame. It shares the frame's document, and unlike the frame's own scripts it can
// be found again by its name after each navigation.
const userWorld = "user"

// inFrame makes the tab's further steps act in its frame.
func (u *tab) inFrame() *tab {
	u.framed = true
	return u
}

// where returns the options that evaluate an expression in the place where the user acts.
func (u *tab) where() ([]chromedp.EvaluateOption, error) {
	if !u.framed {
		return nil, nil
	}
	tree, err := chromedp.Call(u.ctx, page.GetFrameTree, cdp.Empty{})
	if err != nil {
		return nil, err
	}
	frame := page.CreateIsolatedWorldParams{FrameID: tree.FrameTree.ChildFrames[0].Frame.ID, WorldName: userWorld}
	world, err := chromedp.Call(u.ctx, page.CreateIsolatedWorld, frame)
	if err != nil {
		return nil, err
	}
	return []chromedp.EvaluateOption{func(p *runtime.EvaluateParams) { p.ContextID, p.UserGesture = world.ExecutionContextID, new(true) }}, nil
}

func (n *node) signIn(principal, path string) *tab {
	n.t.Helper()
	u := n.visit(path)
	u.fill("API key", n.keys[principal].Text)
	u.click("Sign in")
	u.sees("Sign out")
	return u
}

func result[T any](u *tab, action chromedp.Action[T]) T {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.ctx, deadline)
	defer cancel()
	value, err := chromedp.Run(ctx, action)
	if err != nil {
		u.t.Fatal(err)
	}
	return value
}

func (u *tab) run(actions ...chromedp.Action[chromedp.Void]) {
	u.t.Helper()
	for _, action := range actions {
		result(u, action)
	}
}

func evaluate[T any](u *tab, expression string) T {
	u.t.Helper()
	return result(u, chromedp.Evaluate[T](expression, must(u.where())...))
}

// until waits for a condition, also while the tab loads another page.
func (u *tab) until(condition string) {
	u.t.Helper()
	expression := fmt.Sprintf(`(%s) ? "" : "the page says:\n" + (document.body?.innerText ?? "")`, condition)
	testwait.NoError(u.t, condition, func() error {
		ctx, cancel := context.WithTimeout(u.ctx, deadline)
		defer cancel()
		options, err := u.where()
		if err != nil {
			return err
		}
		unmet, err := chromedp.Run(ctx, chromedp.Evaluate[string](expression, options...))
		var refused *cdproto.Error // the browser refuses to evaluate in a page that it is leaving
		switch {
		case errors.As(err, &refused):
			return err
		case err != nil:
			u.t.Fatal(err)
		case unmet != "":
			return errors.New(unmet)
		}
		return nil
	})
}

func (u *tab) step(name string, args ...string) {
	u.t.Helper()
	u.until(fmt.Sprintf("user.%s(...%s)", name, must(json.Marshal(append([]string{}, args...)))))
}

func (u *tab) open(path string)         { u.t.Helper(); u.step("open", path) }
func (u *tab) sees(texts ...string)     { u.t.Helper(); u.step("sees", texts...) }
func (u *tab) click(name string)        { u.t.Helper(); u.step("click", name) }
func (u *tab) fill(label, value string) { u.t.Helper(); u.step("fill", label, value) }
func (u *tab) press(keys string)        { u.t.Helper(); u.run(chromedp.KeyEvent(keys)) }
func (u *tab) rows(count int)           { u.t.Helper(); u.step("rows", fmt.Sprint(count)) }

// lacks waits until the page no longer shows a text.
func (u *tab) lacks(text string) {
	u.t.Helper()
	u.until(fmt.Sprintf("!user.sees(%q)", text))
}

// confirm completes the dialog of an operation.
func (u *tab) confirm(button, reason string) {
	u.t.Helper()
	u.fill("Reason", reason)
	u.click(button)
	u.click("Done")
}

func (u *tab) isNotOffered(names ...string) {
	u.t.Helper()
	for _, name := range names {
		if evaluate[bool](u, fmt.Sprintf("Boolean(user.control(%q))", name)) {
			u.t.Errorf("%q is offered", name)
		}
	}
}
