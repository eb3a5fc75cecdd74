package history

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/sealane/sealane/test/support/testreceiver"
)

// receiver answers for all destinations. It records nothing, and notes only the requests of the load.
type receiver struct {
	*testreceiver.Receiver
	close    func()
	attempts sync.Map // the attempt number of each request, by the attribute load
}

func startReceiver(b *testing.B) *receiver {
	r := &receiver{}
	r.Receiver = testreceiver.New(r.answer)
	r.Keep(testreceiver.Nothing)
	listener, err := net.Listen("tcp", receiverAddress)
	must(b, err)
	server := &http.Server{Handler: r}
	go func() { _ = server.Serve(listener) }() // it ends with an error at close
	r.close = func() { _ = server.Close() }
	b.Cleanup(r.close)
	return r
}

func (r *receiver) answer(q testreceiver.Request) int {
	if key := q.Header.Get("Sealane-Attr-Load"); key != "" {
		r.attempts.Store(key, append(r.attemptsOf(key), fmt.Sprint(q.Attempt)))
	}
	switch q.Header.Get("Sealane-Attr-Fate") {
	case refused:
		return http.StatusUnprocessableEntity
	case unknown:
		return http.StatusGatewayTimeout
	}
	return http.StatusOK
}

func (r *receiver) attemptsOf(key string) []string {
	stored, _ := r.attempts.Load(key)
	attempts, _ := stored.([]string)
	return attempts
}
