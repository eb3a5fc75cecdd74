package client

import (
	"crypto/rand"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// maxLostReads is the API's limit.
const maxLostReads = 4

// inPlace lets the router note lost reads in the caller's own request, so that the caller's retries name them too.
type inPlace struct{ grpc.EmptyCallOption }

// afterFailure returns the request for the next try. A read with a request ID gets a new one and names the old one as
// lost, so that the node releases what nobody received.
func afterFailure(request any, options []grpc.CallOption) any {
	r, _ := request.(*sealanev1.ReadRequest)
	if r.GetRequestId() == "" {
		return request
	}
	if !slices.Contains(options, grpc.CallOption(inPlace{})) {
		r = proto.CloneOf(r)
	}
	if len(r.Lost) >= maxLostReads { // tries in the middle of an outage are the least likely to have leased anything
		r.Lost = slices.Delete(r.Lost, maxLostReads/2, maxLostReads/2+1)
	}
	r.Lost, r.RequestId = append(r.Lost, r.RequestId), rand.Text()
	return r
}
