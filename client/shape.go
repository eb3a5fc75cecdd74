package client

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// errMisfit counts as a lost response. Protobuf decodes almost any bytes, so a success alone does not prove that a node
// has answered this request.
var errMisfit = status.Error(codes.Unavailable, "the response does not fit the request")

// fitting returns the error of a call, or errMisfit if its response cannot be the one to its request.
func fitting(request, response any, err error) error {
	if err != nil {
		return err
	}
	fits := true
	switch r := response.(type) {
	case *sealanev1.SubmitResponse:
		fits = r.GetMessageId() != ""
	case *sealanev1.PublishResponse:
		fits = r.GetEntryId() != ""
	case *sealanev1.SubmitBatchResponse:
		fits = len(r.GetResults()) == len(request.(*sealanev1.SubmitBatchRequest).GetMessages())
	case *sealanev1.PublishBatchResponse:
		fits = len(r.GetResults()) == len(request.(*sealanev1.PublishBatchRequest).GetEntries())
	case interface {
		GetResults() []*sealanev1.ReceiptResult
	}:
		fits = len(r.GetResults()) == len(request.(interface{ GetReceipts() []string }).GetReceipts())
	}
	if !fits {
		return errMisfit
	}
	return nil
}
