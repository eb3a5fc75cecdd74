// A webhook receiver that verifies signatures and handles each webhook-id once.
//
//	WEBHOOK_SECRET=whsec_... go run examples/receiver/main.go -listen 127.0.0.1:8080
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

const maxBody = 1 << 20

type receiver struct {
	verifier *standardwebhooks.Webhook
	// A real receiver stores the id in the same transaction as the message's effect.
	handled sync.Map
}

func (rc *receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The signature covers the exact bytes, so verify before parsing.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		http.Error(w, "the body is too large", http.StatusRequestEntityTooLarge)
		return
	} else if err != nil {
		http.Error(w, "the body did not arrive", http.StatusServiceUnavailable)
		return
	}
	// 401 makes Sealane keep the message until the secret is corrected. 400 would make it a dead letter.
	if err := rc.verifier.Verify(body, r.Header); err != nil {
		http.Error(w, "bad signature or timestamp", http.StatusUnauthorized)
		return
	}
	id := r.Header.Get("Webhook-Id")
	if _, repeated := rc.handled.LoadOrStore(id, true); !repeated {
		fmt.Printf("%s %q\n", id, body)
	}
	w.WriteHeader(http.StatusNoContent)
}

func main() {
	address := flag.String("listen", "127.0.0.1:8080", "address to listen on")
	flag.Parse()
	secret := os.Getenv("WEBHOOK_SECRET")
	verifier, err := standardwebhooks.NewWebhook(secret)
	if secret == "" || err != nil {
		log.Fatal("WEBHOOK_SECRET must be whsec_ followed by base64")
	}
	listener, err := net.Listen("tcp", *address)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("listening on http://%s\n", listener.Addr())
	server := &http.Server{Handler: &receiver{verifier: verifier}, ReadTimeout: time.Minute}
	log.Fatal(server.Serve(listener))
}
