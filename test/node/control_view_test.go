package node

import (
	"sync"
	"testing"

	"google.golang.org/grpc/metadata"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/internal/base/access"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/test/support/testnode"
	"github.com/sealane/sealane/test/support/testwait"
)

// interruptedReader calls interrupt before each read of a single record.
type interruptedReader struct {
	catalog.Reader
	interrupt func()
}

func (r interruptedReader) Get(key []byte) ([]byte, bool, error) {
	r.interrupt()
	return r.Reader.Get(key)
}

func TestListingOutlastsADeletion(t *testing.T) {
	testnode.Simulate(t, func(t *testnode.T) {
		ctx := t.Context()
		c := startCluster(t, 1)
		api := sealanev1.NewAccessServiceClient(c.conn("n1"))
		_, err := api.CreateNamespace(ctx, &sealanev1.CreateNamespaceRequest{Name: "shop", Reason: "test"})
		t.Must(err)
		inShop := metadata.AppendToOutgoingContext(ctx, access.NamespaceMetadata, "shop")
		c.apply(inShop, "n1", "hook", "http://"+t.FreeAddress())

		groups := partsOf(c.Node("n1")).Groups
		deleteShop := sync.OnceFunc(func() {
			_, err := api.DeleteNamespace(ctx, &sealanev1.DeleteNamespaceRequest{Name: "shop", Now: true})
			t.Must(err)
			testwait.Until(t, "the destination is gone", func() bool {
				_, found, err := catalog.Newest(groups.ControlState(), "shop", "hook")
				return err == nil && !found
			})
		})
		view, release := groups.ControlView()
		defer release()
		listed, err := catalog.List(interruptedReader{view, deleteShop}, "shop", "", 10)
		t.Must(err)
		if len(listed) != 1 {
			t.Errorf("the listing has %d destinations, want the one that existed when it began", len(listed))
		}
	})
}
