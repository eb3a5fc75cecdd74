package catalog

// Rejection is an error that a command can be rejected with. Nodes send it to each other by its name.
type Rejection struct {
	Err  error
	Name string
}

// Rejections lists them all. Release 0.14 uses an error's text as its name, so the names look like texts. They must not
// change when a text does.
var Rejections = []Rejection{
	{ErrNotFound, "catalog: destination not found"},
	{ErrSpreadFixed, "catalog: spread cannot change after the first apply"},
	{ErrFull, "catalog: too many destinations"},
	{ErrExport, "catalog: dead_letter.export.destination cannot be used"},
	{ErrExportedTo, "catalog: other destinations export their dead letters to it"},
	{ErrForeignState, "catalog: state belongs to another cluster"},
	{ErrNotFounded, "catalog: cluster is not founded"},
	{ErrNodeNotFound, "catalog: node not found"},
	{ErrNodeConflict, "catalog: node id belongs to another data directory"},
	{ErrNodeRemoved, "catalog: node was removed"},
	{ErrTooManyNodes, "catalog: too many nodes"},
	{ErrLastNode, "catalog: the last active node must stay"},
	{ErrNodeInUse, "catalog: node still holds replicas"},
	{ErrNoSuchGroup, "catalog: no such group"},
	{ErrIllegalStep, "catalog: illegal step of a replica"},
	{ErrLastVoter, "catalog: the last voter must stay"},
	{ErrInvalid, "catalog: invalid command"},
	{ErrStale, "catalog: the state has moved on"},
	{ErrTooManyNamespaces, "catalog: too many namespaces"},
	{ErrOperationNotFound, "catalog: operation not found"},
	{ErrOperationConflict, "catalog: operation id belongs to another operation"},
	{ErrTooManyOperations, "catalog: too many open operations"},
	{ErrAddressConflict, "catalog: node id and peer address do not fit the cluster"},
	{ErrIllegalTransition, "catalog: illegal transition of an operation"},
	{ErrNotPaused, "catalog: the cluster is not paused"},
	{ErrUpgradeRequired, "catalog: upgrade required"},
	{ErrBeingRemoved, "catalog: destination is still being removed"},
	{ErrStreamInUse, "catalog: the stream is in use"},
	{ErrSubscribed, "catalog: a subscription sends to the destination"},
	{ErrCycle, "catalog: the definition makes a cycle"},
	{ErrNamespaceNotFound, "catalog: namespace not found"},
	{ErrNamespaceRevoked, "catalog: namespace is revoked"},
	{ErrAPIKeyNotFound, "catalog: API key not found"},
	{ErrAPIKeyExists, "catalog: API key exists"},
	{ErrTooManyAPIKeys, "catalog: too many API keys"},
	{ErrConcurrentEdit, "catalog: the destination was changed by another call"},
	{ErrNamespaceDeleted, "catalog: namespace is deleted"},
	{ErrQuota, "catalog: quota exceeded"},
	{ErrOwned, "catalog: the subscription belongs to its destination"},
	{ErrInvitation, "catalog: the token is not valid"},
	{ErrNotSuspended, "catalog: namespace is not deleted"},
}
