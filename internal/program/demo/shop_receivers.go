package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path"
	"time"

	"github.com/sealane/sealane/client"
)

// unlucky reports whether the order in a payload is to fail. One in `every` orders does, and so do the first few, so
// that the console has failures to show at once.
func unlucky(payload []byte, every int) bool {
	var event struct{ Order int }
	if json.Unmarshal(payload, &event) != nil || event.Order < firstOrder {
		return false
	}
	n := event.Order - firstOrder
	return n < 6 || n%every == 0
}

// shopReceivers serves the shop's webhooks. Several fail now and then, but accept a message that an operator sends
// again.
func shopReceivers(started time.Time) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		payload, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		time.Sleep(rand.N(80 * time.Millisecond))
		refuse := func(status int, text string) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"error":%q}`, text)
		}
		first := r.Header.Get("Sealane-Generation") == "" && r.Header.Get("Sealane-Attempt") == "1"
		switch name := path.Base(r.URL.Path); {
		case name == movedPath:
			refuse(http.StatusMethodNotAllowed, "this address is no longer in use")
		case name == invoices && first && unlucky(payload, 60):
			refuse(http.StatusUnprocessableEntity, "the customer's VAT number is not valid")
		case name == payments && first && unlucky(payload, 200):
			panic(http.ErrAbortHandler) // drops the connection
		case name == stock && rand.IntN(6) == 0:
			refuse(http.StatusInternalServerError, "could not lock the stock record")
		case name == shipping && time.Since(started)%(2*time.Minute) < 80*time.Second:
			refuse(http.StatusServiceUnavailable, "down for maintenance")
		}
	}
}

func sendMail(_ context.Context, got *client.Delivery) error {
	if got.GetGeneration() == 1 && unlucky(got.GetPayload(), 400) {
		return errors.New("no such mailbox")
	}
	return nil
}
