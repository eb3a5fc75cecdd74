package newfields

// added lists the fields and enum values that the previous release lacks, by their full names without "sealane.v1.". It
// has only additions to requests that this release already accepted. A new RPC needs no entry, since an older node
// refuses it, and neither do the fields inside a new field. After a release, the list starts empty again.
//
// TestNewFieldsAreListed in test/compat compares this list with the descriptors of the previous release. It also names
// the few fields that an older node may ignore.
var added = map[string]bool{
	"CancelMessages.stream":                 true,
	"CancelMessages.undo":                   true,
	"CancelRequest.idempotency_key":         true,
	"CancelRequest.ordering_key":            true,
	"CancelRequest.stream":                  true,
	"CatalogEventType.retired":              true,
	"CreateOperationRequest.repeat_changes": true,
	"GetClusterRequest.preview_upgrade":     true,
	"ListNamespacesRequest.search":          true,
	"PublishRequest.lost_id":                true,
	"PublishRequest.versions":               true,
	"Recover.event_types":                   true,
	"Recover.include_skipped":               true,
	"RescheduleRequest.idempotency_key":     true,
	"RescheduleRequest.ordering_key":        true,
	"RescheduleRequest.stream":              true,
	"Resolve.message_ids":                   true,
	"SubmitRequest.lost_id":                 true,
	"Subscription.opt_in":                   true,
}
