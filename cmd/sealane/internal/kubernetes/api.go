package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

const (
	callTimeout  = 30 * time.Second
	maxErrorText = 4 << 10
)

// api is a minimal client for the Kubernetes API server, which uses the pod's service account.
type api struct {
	client             *http.Client
	address, namespace string
	account            string // the directory with the service account's files
}

func connect(a *cli.App, account string) (*api, error) {
	host := a.Getenv("KUBERNETES_SERVICE_HOST")
	port := a.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, cli.Usagef(
			"this command runs in a pod: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set")
	}
	authority, err := os.ReadFile(filepath.Join(account, "ca.crt"))
	if err != nil {
		return nil, err
	}
	namespace, err := os.ReadFile(filepath.Join(account, "namespace"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s/ca.crt holds no certificate", account)
	}
	return &api{
		client: &http.Client{
			Timeout:   callTimeout,
			Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
		},
		address:   "https://" + net.JoinHostPort(host, port),
		namespace: strings.TrimSpace(string(namespace)),
		account:   account,
	}, nil
}

// refusal is an error response of the Kubernetes API server.
type refusal struct {
	status  int
	Message string
}

func (r *refusal) Error() string {
	return fmt.Sprintf("Kubernetes answered %d: %s", r.status, r.Message)
}

var errNoSet = errors.New("the StatefulSet does not exist")

// isPermanent reports whether an error will persist however long the command retries.
func isPermanent(err error) bool {
	r, refused := errors.AsType[*refusal](err)
	return errors.Is(err, errNoSet) || refused && r.status == http.StatusForbidden
}

func (k *api) call(ctx context.Context, method, group, path string, in, out any) error {
	// The kubelet rotates the token, so read it for every call.
	token, err := os.ReadFile(filepath.Join(k.account, "token"))
	if err != nil {
		return err
	}
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, k.address+group+"/namespaces/"+k.namespace+path,
		bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	resp, err := k.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		r := &refusal{status: resp.StatusCode}
		// If the body cannot be decoded, the error reports only the HTTP status.
		_ = json.NewDecoder(io.LimitReader(resp.Body, maxErrorText)).Decode(r)
		return r
	}
	return json.NewDecoder(resp.Body).Decode(out)
}

// read returns a StatefulSet and its pods. It reads the pods last, so a pod that fails between the two calls counts as
// down, whatever the set's status says.
func (k *api) read(ctx context.Context, name string) (set statefulSet, _ []pod, _ error) {
	setPath := "/statefulsets/" + url.PathEscape(name)
	if err := k.call(ctx, http.MethodGet, "/apis/apps/v1", setPath, nil, &set); err != nil {
		if r, refused := errors.AsType[*refusal](err); refused && r.status == http.StatusNotFound {
			err = fmt.Errorf("%w: %s", errNoSet, name)
		}
		return set, nil, err
	}
	var selector []string
	for label, value := range set.Spec.Selector.MatchLabels {
		selector = append(selector, label+"="+value)
	}
	var list struct{ Items []pod }
	podsPath := "/pods?labelSelector=" + url.QueryEscape(strings.Join(selector, ","))
	err := k.call(ctx, http.MethodGet, "/api/v1", podsPath, nil, &list)
	return set, list.Items, err
}

// stop ends the pod that a step names, if any. A ready pod is evicted, so that the disruption budget arbitrates between
// this command and the drain of a Kubernetes node. A pod that is down is deleted instead, because the budget might
// refuse its eviction.
func (k *api) stop(ctx context.Context, s step) error {
	if s.stop == nil {
		return nil
	}
	m := s.stop.Metadata
	thisPod := map[string]any{"preconditions": map[string]string{"uid": m.UID}}
	if !s.stop.ready() {
		return k.call(ctx, http.MethodDelete, "/api/v1", "/pods/"+m.Name, thisPod, &struct{}{})
	}
	eviction := map[string]any{
		"apiVersion":    "policy/v1",
		"kind":          "Eviction",
		"metadata":      map[string]string{"name": m.Name},
		"deleteOptions": thisPod,
	}
	return k.call(ctx, http.MethodPost, "/api/v1", "/pods/"+m.Name+"/eviction", eviction, &struct{}{})
}
