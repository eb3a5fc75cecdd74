// A member of a consumer group. Start several to share the work.
//
//	sealane stream apply orders
//	sealane subscription apply workers --stream orders
//	sealane stream publish orders --payload '{"customer": "ada", "cents": 1200}'
//	go run ./examples/worker
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os/signal"
	"syscall"

	"github.com/sealane/sealane/client"
)

// bill may see an entry again after a crash. A real worker passes the entry ID to its payment provider as an
// idempotency key, or stores it in the same transaction as the effect.
func bill(_ context.Context, d *client.Delivery) error {
	var order struct {
		Customer string
		Cents    int64
	}
	if err := json.Unmarshal(d.Payload, &order); err != nil {
		return client.Permanent(err) // a dead letter at once; any other error is retried
	}
	_, err := fmt.Printf("%s billed %q %d\n", d.EntryId, order.Customer, order.Cents)
	return err
}

func main() {
	address := flag.String("addr", client.DefaultAddr, "gRPC addresses of nodes, separated by commas")
	subscription := flag.String("subscription", "workers", "a subscription of type stream")
	flag.Parse()
	c, err := client.Dial(*address, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	// On a signal, running handlers finish and prefetched messages go back to the group.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := c.Consume(ctx, *subscription, bill, client.WithConcurrency(8)); err != nil {
		log.Fatal(err)
	}
}
