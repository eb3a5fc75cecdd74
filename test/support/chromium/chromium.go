// Package chromium starts a headless browser that can reach only 127.0.0.1.
package chromium

import (
	"context"
	"os"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/sealane/sealane/test/support/programs"
)

// Start returns the context of the browser's first tab. The browser outlives the test unless stop is called.
func Start(t testing.TB, more ...chromedp.ExecAllocatorOption) (tab context.Context, stop func()) {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(programs.Find(t, "chromium")),
		chromedp.DisableGPU,
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), // as root, Chromium does not start otherwise
		chromedp.Flag("disable-background-networking", true),
		chromedp.Flag("disable-component-update", true),
		// Even without a screen, each window would load and render the pages of its toolbar and address bar.
		chromedp.Flag("disable-features", "Translate,BlinkGenPropertyTrees,InitialWebUI,WebUIReloadButton,"+
			"WebUIOmniboxPopup,WebUIOmniboxAimPopup"),
		chromedp.Flag("disable-quic", true),
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
	)
	allocator, kill := chromedp.NewExecAllocator(context.Background(), append(options, more...)...)
	tab, _ = chromedp.NewContext(allocator)
	if err := chromedp.Do(tab); err != nil {
		kill()
		t.Fatal(err)
	}
	return tab, func() {
		_ = chromedp.Cancel(tab) // the browser is killed in any case
		kill()
	}
}
