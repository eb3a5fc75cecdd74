package node

// The requests of TestIsolation, as JSON, by method. A $name stands for a thing of the other namespace, and in a second
// call for one that does not exist. The caller has a stream events, an endpoint hook and a group workers of its own, and
// so has the other namespace.
var isolationCalls = map[string][]string{
	"AccessService/CreateNamespace": {`{"name": "$namespace", "reason": "r"}`},
	"AccessService/ListNamespaces":  {`{}`, `{"name_prefix": "$namespace"}`},
	"AccessService/GetNamespace":    {`{"name": "$namespace"}`},
	"AccessService/UpdateNamespace": {`{"name": "$namespace", "change": {"description": "x"}}`},
	"AccessService/DeleteNamespace": {`{"name": "$namespace", "reason": "r"}`},
	"AccessService/RevokeNamespace": {`{"name": "$namespace", "reason": "r"}`},
	"AccessService/CreateApiKey":    {`{"namespace": "$namespace", "name": "k", "roles": ["reader"], "reason": "r"}`},
	"AccessService/ListApiKeys":     {`{}`, `{"namespace": "$namespace"}`},
	"AccessService/RevokeApiKey":    {`{"id": "$key", "reason": "r"}`},
	"AccessService/RotateSecret":    {`{"name": "$destination", "reason": "r"}`},
	"AccessService/RevealSecret":    {`{"name": "$destination"}`},

	"ClusterService/GetCluster":         {`{}`},
	"ClusterService/GetDiskUsage":       {`{}`},
	"ClusterService/Backup":             {`{}`},
	"ClusterService/CreateInvitation":   {`{"node_id": "n9"}`},
	"ClusterService/ListInvitations":    {`{}`},
	"ClusterService/WithdrawInvitation": {`{"node_id": "n9", "reason": "r"}`},

	"ControlService/CreateOperation":   nil, // see isolationOperations
	"ControlService/GetOperation":      {`{"id": "$operation"}`},
	"ControlService/ListUndoneChanges": {`{}`},
	"ControlService/ListOperations":    {`{}`},
	"ControlService/WatchOperation":    {`{"id": "$operation"}`},
	"ControlService/Preflight":         {`{"id": "$dead", "action": "replay"}`},

	"DefinitionService/PreviewApply": {
		`{"definitions": [{"apply_subscription": {"name": "copy", "subscription": {"stream": "$stream"}}}]}`,
		`{"definitions": [{"apply_destination": {"name": "hook", "destination": {"http": {"url": "$receiver"}}}}]}`,
		`{"definitions": [{"apply_platform": {"platform": {}}}]}`,
	},

	"DeliveryService/Submit":       {`{"destination": "$destination"}`},
	"DeliveryService/SubmitBatch":  {`{"messages": [{"destination": "$destination"}]}`},
	"DeliveryService/SubmitStream": {`{"items": [{"message": {"destination": "$destination"}}]}`},
	"DeliveryService/Cancel":       {`{"id": "$scheduled"}`, `{"id": "$dead"}`, `{"id": "$scheduled", "generation": 7}`},
	"DeliveryService/CheckOutbox": {
		`{"targets": [{"stream": "$stream"}, {"destination": "$destination", "lanes": true}]}`,
		`{"receipts": [{"target": {"stream": "$stream"}, "published_id": "0-1"}]}`,
	},
	"DeliveryService/Reschedule": {`{"id": "$scheduled"}`, `{"id": "$dead", "request_id": "r"}`},

	"DestinationService/ApplyDestination": {
		`{"name": "copy", "destination": {"http": {"url": "$receiver"}, "subscribe": {"stream": "$stream"}}}`,
		`{"name": "copy", "destination": {"http": {"url": "$receiver"}, "dead_letter": {"export": {"destination": "$destination"}}}}`,
		`{"name": "$destination", "if_version": 1, "destination": {"http": {"url": "$receiver"}}}`,
	},
	"DestinationService/UpdateDestination": {`{"name": "$destination", "destination": {"description": "x"}}`},
	"DestinationService/GetDestination":    {`{"name": "$destination"}`, `{"name": "$destination", "version": 1}`, `{"name": "hook"}`},
	"DestinationService/ListDestinations":  {`{}`},
	"DestinationService/DeleteDestination": {`{"name": "$destination"}`, `{"name": "$destination", "force": true}`},

	"PlatformService/ApplyPlatform":  {`{"platform": {"https_only": true}}`},
	"PlatformService/GetPlatform":    {`{}`},
	"PlatformService/DeletePlatform": {`{}`},
	"PlatformService/FindEvent":      {`{"id": "$event"}`, `{"id": "$dead"}`},

	"PortalService/CreatePortalLink": {`{"streams": ["$stream"]}`},
	"PortalService/GetPortal":        {`{}`},
	"PortalService/SignTestEvent":    {`{"destination": "$destination"}`},

	"QueryService/GetMessage": {`{"id": "$dead", "include_payload": true}`, `{"id": "$purged"}`, `{"id": "$leased"}`},
	"QueryService/ListMessages": {
		`{}`, `{"destination": "hook"}`, `{"destination": "$destination"}`, `{"idempotency_key": "$idempotency"}`, `{"event_id": "$event"}`,
		`{"event_id": "$dead"}`, `{"subscription": "$group"}`, `{"newest_first": true}`, `{"destination": "hook", "event_id": "$event"}`,
		`{"page_token": "@messages"}`, `{"destination": "hook", "page_token": "@hook"}`,
	},
	"QueryService/TraceEvent": {
		`{"id_or_key": "$event"}`, `{"id_or_key": "$dead"}`, `{"id_or_key": "$event", "destination": "$destination"}`,
	},
	"QueryService/CountDeadLetters": {
		`{}`, `{"filter": {"destination": "$destination"}}`, `{"filter": {"subscription": "$group"}}`,
	},
	"QueryService/ListDeadLetters": {
		`{}`, `{"destination": "$destination"}`, `{"subscription": "$group"}`, `{"stream": "$stream"}`, `{"page_token": "@deadLetters"}`,
	},
	"QueryService/GetDeadLetter":            {`{"message_id": "$dead"}`},
	"QueryService/ListUncertainAttempts":    {`{"include_counts": true}`, `{"message_id": "$uncertain"}`, `{"destination": "$dropping"}`},
	"QueryService/ListLanes":                {`{}`, `{"destination": "$destination"}`, `{"page_token": "@lanes"}`},
	"QueryService/GetLane":                  {`{"destination": "$destination"}`},
	"QueryService/WatchMessage":             {`{"id": "$dead"}`},
	"QueryService/WaitPosition":             {`{"position": "0:1"}`},
	"QueryService/GetCaller":                {`{}`},
	"QueryService/GetOverview":              {`{}`, `{"all_namespaces": true}`},
	"QueryService/ListDestinationSummaries": {`{}`, `{"name_prefix": "$destination"}`},
	"QueryService/ListHistories":            {`{}`, `{"destination": "$destination"}`, `{"all_namespaces": true}`},
	"QueryService/SearchNames":              {`{}`, `{"prefix": "$stream"}`},

	"SignInService/ListIssuers":  {`{}`},
	"SignInService/StartSignIn":  {`{"issuer": "$namespace"}`},
	"SignInService/FinishSignIn": {`{"issuer": "$namespace"}`},
	"SignInService/RevokeSignIn": {`{"issuer": "$namespace"}`},

	"StreamService/ApplyStream":   {`{"name": "everybody", "stream": {"notifications": "cluster"}}`},
	"StreamService/GetStream":     {`{"name": "$stream"}`, `{"name": "events"}`},
	"StreamService/ListStreams":   {`{}`},
	"StreamService/DeleteStream":  {`{"name": "$stream"}`, `{"name": "$stream", "force": true}`},
	"StreamService/Publish":       {`{"stream": "$stream"}`},
	"StreamService/PublishBatch":  {`{"entries": [{"stream": "$stream"}]}`},
	"StreamService/PublishStream": {`{"items": [{"entry": {"stream": "$stream"}}]}`},
	"StreamService/ListEntries":   {`{"name": "$stream"}`, `{"name": "events"}`, `{"name": "events", "idempotency_key": "$idempotency"}`},
	"StreamService/GetEntry":      {`{"name": "$stream", "entry_id": "0-1"}`, `{"name": "events", "entry_id": "$event"}`},

	"SubscriptionService/ApplySubscription": {
		`{"name": "copy", "subscription": {"stream": "$stream"}}`,
		`{"name": "copy", "subscription": {"stream": "events", "destination": "$destination"}}`,
	},
	"SubscriptionService/GetSubscription":    {`{"name": "$group"}`, `{"name": "workers"}`},
	"SubscriptionService/ListSubscriptions":  {`{}`, `{"stream": "$stream"}`},
	"SubscriptionService/DeleteSubscription": {`{"name": "$group"}`, `{"name": "$group", "force": true}`},
	"SubscriptionService/ListProfiles":       {`{}`},
	"SubscriptionService/Read":               {`{"name": "$group", "consumer": "c", "timeout_ms": 0}`, `{"name": "workers", "consumer": "c", "timeout_ms": 0}`},
	"SubscriptionService/Ack":                {`{"name": "$group", "receipts": ["$receipt"]}`, `{"name": "workers", "receipts": ["$receipt"]}`},
	"SubscriptionService/Nack":               {`{"name": "$group", "receipts": ["$receipt"]}`, `{"name": "workers", "receipts": ["$receipt"]}`},
	"SubscriptionService/Extend":             {`{"name": "$group", "receipts": ["$receipt"]}`, `{"name": "workers", "receipts": ["$receipt"]}`},
	"SubscriptionService/Commit":             {`{"name": "$projection", "owner_token": "@owner", "entry_ids": ["0-1"]}`},
	"SubscriptionService/Consume":            {`{"name": "$group", "consumer": "c", "credit": 1}`},

	"Health/Check": {`{}`}, "Health/List": {`{}`}, "Health/Watch": {`{}`},
	"ServerReflection/ServerReflectionInfo": {`{"list_services": ""}`},
}

// The parameters of each kind of operation.
var isolationOperations = map[string][]string{
	"replay":              {`{"message_ids": ["$dead"]}`, `{"message_ids": ["$dead", "$purged"]}`, `{"filter": {}}`, `{"filter": {"destination": "$destination"}}`},
	"resolve":             {`{"message_id": "$uncertain", "attempt": 1, "verdict": "PUBLISHED"}`, `{"filter": {}, "verdict": "PUBLISHED"}`},
	"purge":               {`{"message_ids": ["$dead"]}`, `{"message_ids": ["$purged"]}`, `{"filter": {}}`, `{"filter": {"stream": "$stream"}}`},
	"abandon_export":      {`{"message_ids": ["$dead"]}`, `{"filter": {}}`},
	"pause_lane":          {`{"destination": "$destination"}`, `{"destination": "hook"}`},
	"resume_lane":         {`{"destination": "$dropping"}`},
	"close_lane":          {`{"destination": "$destination"}`},
	"reset_circuit":       {`{"destination": "$destination"}`},
	"repin_messages":      {`{"destination": "$destination"}`},
	"cancel_messages":     {`{"destination": "$destination"}`, `{"subscription": "$group"}`},
	"recover":             {`{"destination": "$destination"}`, `{"destination": "hook", "include_delivered": true}`, `{"destination": "hook", "message_id": "$dead"}`},
	"cancel_operation":    {`{"operation_id": "$operation"}`},
	"seek":                {`{"subscription": "$group", "to": "end"}`, `{"subscription": "workers", "to": "end"}`},
	"delete_subscription": {`{"subscription": "$group", "force": true}`},
	"delete_stream":       {`{"stream": "$stream", "force": true}`},
	"erase":               {`{"stream": "$stream", "entry_id": "0-1"}`},
	"delete_namespace":    {`{"namespace": "$namespace"}`},
	"pause_namespace":     {`{"namespace": "$namespace"}`},
	"resume_namespace":    {`{"namespace": "$namespace"}`},
	"restore_namespace":   {`{"namespace": "$namespace"}`},
	"repeat_changes":      {`{}`},
	"pause_cluster":       {`{}`},

	"add_node": {`{}`}, "remove_node": {`{}`}, "move_replica": {`{}`}, "transfer_leadership": {`{}`}, "snapshot": {`{}`},
	"rotate_keys":    {`{}`},
	"add_shards":     {`{"to": 4}`},
	"set_replicas":   {`{"replicas": 3}`},
	"verify_digests": {`{}`}, "drain_node": {`{}`}, "activate_node": {`{}`}, "resume_cluster": {`{}`}, "upgrade_cluster": {`{}`},
	"repair_replicas": {`{}`},
	"reset_clock":     {`{}`},

	"apply_endpoint_defaults": {`{}`, `{"namespace": "$namespace"}`},
}

// Requests for the patterns of the HTTP port. Those for the methods above go through the pattern /v1/.
var isolationPaths = map[string][]string{
	"/":                                     {"GET /$namespace"},
	"/v1/":                                  {"GET /v1/$namespace"},
	"GET /{$}":                              {"GET /"},
	"GET /portal":                           {"GET /portal"},
	"GET /portal/{$}":                       {"GET /portal/", "GET /portal/v1/destinations/$destination", "GET /portal/v1/messages/$dead"},
	"GET /v1/issuers":                       {"GET /v1/issuers"},
	"POST /v1/signIn:start":                 {"POST /v1/signIn:start"},
	"POST /v1/signIn:finish":                {"POST /v1/signIn:finish"},
	"POST /v1/signIn:revoke":                {"POST /v1/signIn:revoke"},
	"GET /healthz":                          {"GET /healthz"},
	"GET /readyz":                           {"GET /readyz"},
	"GET /metrics":                          {"GET /metrics"},
	"GET /openapi.json":                     {"GET /openapi.json"},
	"GET /openapi.v3.json":                  {"GET /openapi.v3.json"},
	"GET /v1/messages/{id}":                 {"GET /v1/messages/$dead", "GET /v1/messages/$dead-1"},
	"POST /v1/destinations/{name}/messages": {"POST /v1/destinations/$destination/messages"},
	"POST /v1/streams/{name}/entries":       {"POST /v1/streams/$stream/entries"},
}

// These take the other namespace's names and keys for things of the caller's own. They run last, since such names appear
// in the caller's listings afterwards.
var isolationNamesakes = []struct{ method, request string }{
	{"StreamService/ApplyStream", `{"name": "$stream", "stream": {}}`},
	{"SubscriptionService/ApplySubscription", `{"name": "$group", "subscription": {"stream": "$stream"}}`},
	{"DestinationService/ApplyDestination", `{"name": "$destination", "destination": {"http": {"url": "$receiver"}, "subscribe": {"stream": "events"}}}`},
	// The deletion comes before any message, since its counts would depend on what had been delivered by then.
	{"DestinationService/DeleteDestination", `{"name": "$destination", "force": true}`},
	{"DestinationService/ApplyDestination", `{"name": "$destination", "destination": {"http": {"url": "$receiver"}, "subscribe": {"stream": "events"}}}`},
	{"AccessService/RotateSecret", `{"name": "$destination", "reason": "r", "grace": "0s"}`},
	{"DeliveryService/Submit", `{"destination": "$destination", "idempotency_key": "$idempotency"}`},
	{"StreamService/Publish", `{"stream": "events", "idempotency_key": "$idempotency"}`},
	{"ControlService/CreateOperation", `{"operation_id": "$operation", "reason": "r", "pause_lane": {"destination": "$destination"}}`},
	{"QueryService/ListDeadLetters", `{"destination": "$destination"}`},
	{"SubscriptionService/Ack", `{"name": "$group", "receipts": ["$receipt"]}`},
	{"StreamService/DeleteStream", `{"name": "$stream", "force": true}`},
}
