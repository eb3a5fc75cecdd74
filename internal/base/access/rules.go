package access

import (
	"maps"
	"path"
	"slices"
	"strings"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// Roles is a set of roles. No role implies another in the set; the tables below list every role that may make a call.
type Roles uint16

// The roles. The first four act in the caller's namespace, the next two on the nodes and on what all namespaces share.
const (
	Submitter Roles = 1 << iota // submits, cancels and reschedules
	Reader                      // reads
	Operator                    // reads, and resolves, replays and pauses
	Admin                       // like Operator; also defines destinations and deletes permanently
	Monitor                     // reads the nodes' metrics and operations
	Cluster                     // changes the cluster
	// Everybody needs no credential.
	Everybody

	// Consumer reads through subscriptions and settles what it read, in its namespace.
	Consumer
	// Platform manages namespaces and their keys, and may use its other roles in any namespace.
	Platform

	allRoles  = (Platform<<1 - 1) &^ Everybody
	readRoles = Reader | Operator | Admin
)

// These flags widen or narrow the roles of a principal or a rule in the principals file. They cannot be listed as
// roles, and no API key that is created through the API has them.
const (
	// AllNamespaces makes the roles hold in every namespace, and lets the caller list the namespaces.
	AllNamespaces = Portal << (iota + 1)
	// HidePayloads keeps payloads, and the texts that may quote them, out of every response.
	HidePayloads
	// whileSuspended marks a call that changes something, and still works in a suspended namespace. No caller has it.
	whileSuspended

	// Anywhere is what lets a caller use its roles in other namespaces than its own.
	Anywhere = Platform | AllNamespaces
	// blindRoles are the roles that may be combined with HidePayloads. They see payloads only in responses it filters.
	blindRoles = Submitter | Reader | Operator | Monitor
)

var roleNames = [...]string{"submitter", "reader", "operator", "admin", "monitor", "cluster", "consumer", "platform"}

// namedRoles are the roles of roleNames.
var namedRoles = [len(roleNames)]Roles{Submitter, Reader, Operator, Admin, Monitor, Cluster, Consumer, Platform}

// RoleNames are the names of all roles, in their order.
func RoleNames() []string { return roleNames[:] }

func (r Roles) String() string {
	if r == Portal {
		return "the token of a portal link"
	}
	if r&allRoles == 0 {
		return "a role that nobody has"
	}
	return strings.Join(r.Names(), " or ")
}

// Names lists the roles of the set, in the order of RoleNames.
func (r Roles) Names() (names []string) {
	for i, name := range roleNames {
		if r&namedRoles[i] != 0 {
			names = append(names, name)
		}
	}
	return names
}

// calls maps each method to the roles that may call it. A method that is missing is refused for every role.
// TestEveryCall walks the services' descriptors and compares this table with docs/reference/roles.md.
var calls = map[string]Roles{
	sealanev1.DeliveryService_Submit_FullMethodName:       Submitter,
	sealanev1.DeliveryService_SubmitBatch_FullMethodName:  Submitter,
	sealanev1.DeliveryService_SubmitStream_FullMethodName: Submitter,
	sealanev1.DeliveryService_CheckOutbox_FullMethodName:  Submitter,
	sealanev1.DeliveryService_Cancel_FullMethodName:       Submitter | Operator | Admin | whileSuspended,
	sealanev1.DeliveryService_Reschedule_FullMethodName:   Submitter | Operator | Admin | whileSuspended,

	sealanev1.QueryService_GetMessage_FullMethodName:            readRoles,
	sealanev1.QueryService_ListMessages_FullMethodName:          readRoles,
	sealanev1.QueryService_CountDeadLetters_FullMethodName:      readRoles,
	sealanev1.QueryService_TraceEvent_FullMethodName:            readRoles,
	sealanev1.QueryService_ListDeadLetters_FullMethodName:       readRoles,
	sealanev1.QueryService_GetDeadLetter_FullMethodName:         readRoles,
	sealanev1.QueryService_ListUncertainAttempts_FullMethodName: readRoles,
	sealanev1.QueryService_ListLanes_FullMethodName:             readRoles,
	sealanev1.QueryService_GetLane_FullMethodName:               readRoles,
	sealanev1.QueryService_WatchMessage_FullMethodName:          readRoles,
	sealanev1.QueryService_WaitPosition_FullMethodName:          readRoles | Submitter,

	sealanev1.QueryService_GetCaller_FullMethodName:                allRoles,
	sealanev1.QueryService_GetOverview_FullMethodName:              readRoles,
	sealanev1.QueryService_ListDestinationSummaries_FullMethodName: readRoles,
	sealanev1.QueryService_ListHistories_FullMethodName:            readRoles,
	sealanev1.QueryService_SearchNames_FullMethodName:              readRoles,

	sealanev1.DestinationService_ApplyDestination_FullMethodName:  Admin,
	sealanev1.DestinationService_UpdateDestination_FullMethodName: Admin,
	sealanev1.DestinationService_GetDestination_FullMethodName:    readRoles,
	sealanev1.DestinationService_ListDestinations_FullMethodName:  readRoles,
	sealanev1.DestinationService_DeleteDestination_FullMethodName: Admin,

	sealanev1.AccessService_CreateNamespace_FullMethodName: Cluster | Platform,
	sealanev1.AccessService_ListNamespaces_FullMethodName:  Cluster | Anywhere,
	sealanev1.AccessService_GetNamespace_FullMethodName:    readRoles | Cluster | Platform,
	sealanev1.AccessService_UpdateNamespace_FullMethodName: Cluster | Platform,
	sealanev1.AccessService_DeleteNamespace_FullMethodName: Cluster | Platform,
	sealanev1.AccessService_RevokeNamespace_FullMethodName: Cluster | Platform,
	sealanev1.AccessService_CreateApiKey_FullMethodName:    Admin | Cluster | Platform,
	sealanev1.AccessService_ListApiKeys_FullMethodName:     Admin | Cluster | Platform,
	sealanev1.AccessService_RevokeApiKey_FullMethodName:    Admin | Cluster | Platform,
	sealanev1.AccessService_RevealSecret_FullMethodName:    Admin,
	sealanev1.AccessService_RotateSecret_FullMethodName:    Admin,

	sealanev1.PlatformService_ApplyPlatform_FullMethodName:  Platform,
	sealanev1.PlatformService_GetPlatform_FullMethodName:    Platform,
	sealanev1.PlatformService_DeletePlatform_FullMethodName: Platform,
	sealanev1.PlatformService_FindEvent_FullMethodName:      Anywhere,

	// Each definition also needs the role of its own apply call.
	sealanev1.DefinitionService_PreviewApply_FullMethodName: Admin | Platform,

	sealanev1.PortalService_CreatePortalLink_FullMethodName: readRoles,
	sealanev1.PortalService_GetPortal_FullMethodName:        Portal, // package portal lists a link's other calls
	sealanev1.PortalService_SignTestEvent_FullMethodName:    Portal,

	sealanev1.StreamService_ApplyStream_FullMethodName:              Admin,
	sealanev1.StreamService_DeleteStream_FullMethodName:             Admin,
	sealanev1.StreamService_GetStream_FullMethodName:                readRoles | Consumer,
	sealanev1.StreamService_ListStreams_FullMethodName:              readRoles,
	sealanev1.StreamService_ListEntries_FullMethodName:              readRoles,
	sealanev1.StreamService_GetEntry_FullMethodName:                 readRoles,
	sealanev1.StreamService_Publish_FullMethodName:                  Submitter,
	sealanev1.StreamService_PublishBatch_FullMethodName:             Submitter,
	sealanev1.StreamService_PublishStream_FullMethodName:            Submitter,
	sealanev1.SubscriptionService_ApplySubscription_FullMethodName:  Admin,
	sealanev1.SubscriptionService_DeleteSubscription_FullMethodName: Admin,
	sealanev1.SubscriptionService_GetSubscription_FullMethodName:    readRoles | Consumer,
	sealanev1.SubscriptionService_ListSubscriptions_FullMethodName:  readRoles,
	sealanev1.SubscriptionService_ListProfiles_FullMethodName:       readRoles,
	sealanev1.SubscriptionService_Read_FullMethodName:               Consumer,
	sealanev1.SubscriptionService_Ack_FullMethodName:                Consumer,
	sealanev1.SubscriptionService_Nack_FullMethodName:               Consumer,
	sealanev1.SubscriptionService_Extend_FullMethodName:             Consumer,
	sealanev1.SubscriptionService_Commit_FullMethodName:             Consumer,
	sealanev1.SubscriptionService_Consume_FullMethodName:            Consumer,

	// The kind of operation is checked too; see operations.
	sealanev1.ControlService_CreateOperation_FullMethodName:   Operator | Admin | Cluster | Platform,
	sealanev1.ControlService_GetOperation_FullMethodName:      readRoles | Monitor | Cluster | Platform,
	sealanev1.ControlService_ListUndoneChanges_FullMethodName: Cluster,
	sealanev1.ControlService_ListOperations_FullMethodName:    readRoles | Monitor | Cluster | Platform,
	sealanev1.ControlService_WatchOperation_FullMethodName:    readRoles | Monitor | Cluster | Platform,
	sealanev1.ControlService_Preflight_FullMethodName:         readRoles,

	// Every role may call GetCluster, because clients use it to find the shards' leaders.
	sealanev1.ClusterService_GetCluster_FullMethodName: allRoles,
	// GetDiskUsage names objects of all namespaces, so the roles that act within one namespace may not call it.
	sealanev1.ClusterService_GetDiskUsage_FullMethodName:       Monitor | Cluster,
	sealanev1.ClusterService_CreateInvitation_FullMethodName:   Cluster,
	sealanev1.ClusterService_ListInvitations_FullMethodName:    Cluster,
	sealanev1.ClusterService_WithdrawInvitation_FullMethodName: Cluster,
	// a backup holds the payloads of all namespaces
	sealanev1.ClusterService_Backup_FullMethodName: Cluster,

	sealanev1.SignInService_ListIssuers_FullMethodName:  Everybody,
	sealanev1.SignInService_StartSignIn_FullMethodName:  Everybody,
	sealanev1.SignInService_FinishSignIn_FullMethodName: Everybody,
	sealanev1.SignInService_RevokeSignIn_FullMethodName: Everybody,

	"/grpc.health.v1.Health/Check":                                   Everybody,
	"/grpc.health.v1.Health/List":                                    allRoles,
	"/grpc.health.v1.Health/Watch":                                   allRoles,
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      allRoles,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": allRoles,
}

// operations maps each kind of operation to the roles that may create it. Within a namespace, operations that cannot be
// undone need Admin.
var operations = map[string]Roles{
	"replay":                  Operator | Admin,
	"resolve":                 Operator | Admin,
	"pause_lane":              Operator | Admin,
	"resume_lane":             Operator | Admin,
	"reset_circuit":           Operator | Admin,
	"cancel_messages":         Operator | Admin,
	"repin_messages":          Operator | Admin,
	"cancel_operation":        Operator | Admin | Cluster | Platform,
	"purge":                   Admin,
	"abandon_export":          Admin,
	"close_lane":              Admin,
	"seek":                    Operator | Admin,
	"delete_subscription":     Admin,
	"delete_stream":           Admin,
	"erase":                   Admin,
	"recover":                 Operator | Admin,
	"add_node":                Cluster,
	"remove_node":             Cluster,
	"move_replica":            Cluster,
	"transfer_leadership":     Cluster,
	"snapshot":                Cluster,
	"resume_cluster":          Cluster,
	"verify_digests":          Cluster,
	"drain_node":              Cluster,
	"activate_node":           Cluster,
	"upgrade_cluster":         Cluster,
	"repair_replicas":         Cluster,
	"reset_clock":             Cluster,
	"rotate_keys":             Cluster,
	"add_shards":              Cluster,
	"set_replicas":            Cluster,
	"pause_cluster":           Cluster,
	"repeat_changes":          Cluster,
	"pause_namespace":         Cluster | Platform,
	"resume_namespace":        Cluster | Platform,
	"delete_namespace":        Cluster | Platform,
	"restore_namespace":       Cluster | Platform,
	"apply_endpoint_defaults": Platform,
}

// paths maps the HTTP endpoints that are not RPCs to their roles.
var paths = map[string]Roles{
	"GET /{$}":                              Everybody,
	"GET /healthz":                          Everybody,
	"GET /readyz":                           Everybody,
	"GET /openapi.json":                     allRoles,
	"GET /metrics":                          Monitor,
	"/v1/":                                  allRoles | Portal,
	"POST /v1/destinations/{name}/messages": Submitter,
	"GET /v1/messages/{id}":                 allRoles | Portal,
	"/":                                     allRoles,
	"POST /v1/streams/{name}/entries":       Submitter,
	"GET /openapi.v3.json":                  allRoles,
	"GET /portal/{$}":                       Everybody,
	"GET /portal":                           Everybody,
	"GET /v1/issuers":                       Everybody,
	"POST /v1/signIn:start":                 Everybody,
	"POST /v1/signIn:finish":                Everybody,
	"POST /v1/signIn:revoke":                Everybody,
}

// OpenToOtherUsers reports whether a node without authentication serves a gRPC method or an HTTP pattern to every user
// of its machine.
func OpenToOtherUsers(target string) bool {
	switch target {
	case "GET /healthz", "GET /readyz", "GET /metrics", "GET /portal/{$}", "GET /portal":
		return true
	}
	return strings.HasPrefix(target, "/grpc.health.v1.Health/")
}

// OfCall returns the roles that may call a gRPC method. A method without a rule gets no roles.
func OfCall(method string) Roles { return calls[method] }

// Calls lists the names of the API's calls that the caller may make, such as ApplyDestination, sorted.
func (c *Caller) Calls() (names []string) {
	for method, roles := range calls {
		if method == sealanev1.PortalService_CreatePortalLink_FullMethodName && (c.HidesPayloads() || c.visit.suspended) {
			continue // a link shows payloads, and does not work in a deleted namespace
		}
		if strings.HasPrefix(method, "/sealane.") && c.May(roles) == nil {
			names = append(names, path.Base(method))
		}
	}
	slices.Sort(names)
	return names
}

// OfOperation returns the roles that may create a kind of operation. kind is the name of the operation's parameter
// field.
func OfOperation(kind string) Roles { return operations[kind] }

// Patterns lists the patterns of the HTTP listener that have a rule, sorted.
func Patterns() []string { return slices.Sorted(maps.Keys(paths)) }

// OfPath returns the roles that may use a pattern of the HTTP listener. Calls under /v1/ are checked again, as the gRPC
// method that they map to.
func OfPath(pattern string) Roles { return paths[pattern] }
