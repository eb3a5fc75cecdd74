package login

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"runtime"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// browserOf returns the program that opens a page for the person at this terminal, or "".
func browserOf(a *cli.App) string {
	switch {
	case a.Getenv("BROWSER") != "":
		return a.Getenv("BROWSER")
	case runtime.GOOS == "darwin" && a.Getenv("SSH_CONNECTION") == "":
		return "open"
	case a.Getenv("DISPLAY")+a.Getenv("WAYLAND_DISPLAY") != "":
		return "xdg-open"
	}
	return ""
}

// inBrowser signs in with the authorization code flow. The provider sends the browser to a port of this machine.
func (s *signIn) inBrowser(ctx context.Context, browser string) (*sealanev1.FinishSignInResponse, error) {
	request := s.request(false)
	started, err := s.node.StartSignIn(ctx, request)
	if err != nil {
		return nil, err
	}
	listener, err := listen(started)
	if err != nil {
		return nil, err
	}
	returned := make(chan url.Values, 1)
	server := &http.Server{Handler: callback(request.GetState(), returned), ReadHeaderTimeout: 10 * time.Second}
	go server.Serve(listener) // it ends with an error when the server is closed
	defer server.Close()

	fmt.Fprintf(s.a.Err, "Sign in on this page, in a browser that can reach %s:\n  %s\n", listener.Addr(),
		cli.Printable(started.GetUrl()))
	if open := exec.Command(browser, started.GetUrl()); browser != "" && open.Start() == nil {
		go open.Wait() // if it fails, the person has the printed page
	}
	var answer url.Values
	select {
	case answer = <-returned:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if answer.Get("code") == "" {
		return nil, fmt.Errorf("the identity provider refused the sign-in: %.300q",
			cmp.Or(answer.Get("error_description"), answer.Get("error")))
	}
	return s.node.FinishSignIn(ctx, &sealanev1.FinishSignInRequest{
		Issuer:       s.issuer,
		Cli:          true,
		Code:         answer.Get("code"),
		Iss:          answer.Get("iss"),
		Nonce:        request.GetNonce(),
		CodeVerifier: s.verifier,
	})
}

// listen opens the port to which the browser returns. It checks both addresses, since a node must not make this machine
// listen on its network or open a file.
func listen(started *sealanev1.StartSignInResponse) (net.Listener, error) {
	page, err := url.Parse(started.GetUrl())
	if err != nil || page.Scheme != "https" && page.Scheme != "http" {
		return nil, fmt.Errorf("the node names %.200q, which is no web page", started.GetUrl())
	}
	back, err := url.Parse(started.GetRedirectUrl())
	if err != nil || !cli.IsLoopback(back.Host) {
		return nil, fmt.Errorf("the node names the return address %.200q, which is not on this machine",
			started.GetRedirectUrl())
	}
	listener, err := net.Listen("tcp", back.Host)
	if err != nil {
		return nil, &cli.UsageError{Err: err, Try: "end the other `sealane login`, or use --device"}
	}
	return listener, nil
}

// callback passes on the first answer that has the state of this sign-in. Any page could send the browser here, so
// other requests change nothing.
func callback(state string, returned chan<- url.Values) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := r.URL.Query()
		if answer.Get("state") != state {
			http.Error(w, "This is not the sign-in that sealane login has started.", http.StatusBadRequest)
			return
		}
		const text = "Return to the terminal, which shows the result. You can close this tab.\n"
		w.Header().Set("Content-Length", fmt.Sprint(len(text)))
		fmt.Fprint(w, text)
		_ = http.NewResponseController(w).Flush() // the server is closed as soon as the answer is passed on
		select {
		case returned <- answer:
		default:
		}
	})
}
