package node

import (
	"bufio"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/sealane/sealane/test/support/testnode"
)

func TestStoppingNodeTellsABusyClientToReconnect(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		m := t.NewMachine("n1")
		address := m.Start().HTTPAddr()
		conn, err := t.Dial(t.Context(), address)
		t.Must(err)
		defer conn.Close()
		request, err := http.NewRequest(http.MethodGet, "http://"+address+"/v1/destinations", nil)
		t.Must(err)
		responses := bufio.NewReader(conn)

		stopped := make(chan error, 1)
		time.AfterFunc(105*time.Millisecond, func() { stopped <- m.Close() })
		for told := false; !told; t.Pause(20 * time.Millisecond) {
			t.Must(request.Write(conn))
			response, err := http.ReadResponse(responses, request)
			t.Must(err)
			_, err = io.Copy(io.Discard, response.Body)
			t.Must(err)
			if response.StatusCode != http.StatusOK {
				t.Fatalf("a call was refused with %s", response.Status)
			}
			told = response.Close
		}
		t.Must(<-stopped)
	})
}
