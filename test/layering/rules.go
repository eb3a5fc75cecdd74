package layering

import "slices"

// module is the import path of the repository's root.
const module = "github.com/sealane/sealane"

// rule says which of our packages a package or subtree may import. Subtrees end in "/...".
type rule struct {
	path string
	may  []string
	pure bool
}

// engine lists the packages outside internal that are promised to nobody. The comment of each folder's package says so.
var engine = []string{"controlops/...", "lane", "policy", "replication/...", "shard/...", "storage/..."}

const (
	api  = "api/gen/sealane/v1"
	wait = "internal/base/wait"
)

// rules covers all packages outside the server's layers, lowest first. The first match wins, so a specific rule comes
// before that of its subtree. A package that no rule covers fails the test.
var rules = []rule{
	// The pure core.
	{path: "internal/algorithm/...", pure: true},
	{path: "internal/catalog/bootid", pure: true},
	{path: "internal/rules", pure: true},
	{path: "policy", pure: true},
	{path: "internal/stream", may: []string{"policy"}, pure: true},
	{path: "lane", may: []string{"policy"}, pure: true},
	{path: "shard/record", may: shardBelow("record"), pure: true},
	{path: "shard/hold", may: shardBelow("hold"), pure: true},
	{path: "shard/errortext", may: shardBelow("errortext"), pure: true},
	{path: "shard/command", may: shardBelow("command"), pure: true},
	{path: "shard/query", may: shardBelow("query"), pure: true},
	{path: "shard/internal/txn", may: shardBelow("internal/txn"), pure: true},
	{path: "shard/internal/message", may: shardBelow("internal/message"), pure: true},
	{path: "shard/internal/streams", may: shardBelow("internal/streams"), pure: true},
	{path: "shard/internal/control", may: shardBelow("internal/control"), pure: true},
	{path: "shard/check", may: shardBelow("check"), pure: true},
	{path: "shard", may: append(shardBelow("check"), "internal/algorithm/overlay"), pure: true},
	{path: "controlops", may: shardBelow("query"), pure: true},
	{path: "internal/catalog", pure: true, may: []string{
		"controlops", "internal/catalog/bootid", "internal/phrase/frozen", "internal/rules", "internal/stream", "policy",
		"shard/command", "shard/record",
	}},
	{path: "internal/catalog/plan", may: []string{"controlops", "internal/catalog", "policy"}, pure: true},

	// The contracts, and small libraries.
	{path: "api/...", may: []string{"api/..."}},
	{path: "internal/gen/..."},
	{path: "internal/bug"},
	{path: "internal/contract/cause"},
	{path: "internal/secrecy/conceal"},
	{path: "internal/delivery/dialtrace"},
	{path: "internal/delivery/egressrule"},
	{path: "internal/delivery/exportbody"},
	{path: "internal/phrase/frozen", pure: true},
	{path: "internal/phrase/...", may: []string{api}},
	{path: "internal/contract/version"},
	{path: "internal/secrecy/credential", may: []string{api, "internal/catalog"}},
	{path: "internal/contract/idempotent", may: []string{api}},
	{path: "internal/input", may: []string{api, "internal/secrecy/conceal", "policy"}},
	{path: "internal/contract/newfields", may: []string{api}},
	{path: "internal/secrecy/redact", may: []string{"internal/secrecy/conceal"}},
	{path: "internal/trust", may: []string{"internal/base/files", "internal/base/secret", "internal/base/durable"}},

	// The engine's clock, disk and network.
	{path: "storage/internal/...", may: []string{"storage/internal/..."}},
	{path: "storage", may: []string{"internal/bug", "internal/rules", "storage/internal/..."}},
	{path: "replication/internal/appends"},
	{path: "replication", may: []string{"internal/bug", "internal/algorithm/minheap", "replication/internal/appends", "storage"}},
	{path: "replication/peer", may: []string{"internal/contract/cause", "replication", "replication/internal/appends"}},
	{path: "internal/delivery/...", may: []string{
		"internal/bug", "internal/delivery/...", "internal/phrase/failure", "internal/secrecy/conceal", "internal/secrecy/redact",
		"internal/stream", "policy", "shard/record",
	}},
	{path: "shard/logcodec", may: append(shardBelow("query"), "controlops", "internal/catalog", "internal/gen/sealane/log/v1")},
	{path: "shard/host/...", may: append(shardBelow("internal/txn"),
		"internal/algorithm/...", "internal/bug", "internal/delivery", "shard", "shard/host/...")},
	{path: "controlops/coordinator", may: append(shardBelow("query"),
		"controlops", "internal/algorithm/fair", "internal/bug", "internal/catalog")},

	// What calls a node. The client must not make its users download the server.
	{path: "outbox"},
	{path: "client", may: []string{api, "internal/algorithm/backoff", "internal/contract/...", "internal/rules"}},
	{path: "client/clientotel"},
	{path: "client/clienttest", may: []string{"client"}},
	{path: "client/internal/examplenode", may: []string{"client/clienttest", "internal/bug", "test/support/testbuild"}},
	{path: "internal/outboxrelay", may: []string{api, wait, "client", "internal/algorithm/backoff", "internal/catalog", "outbox"}},
	{path: "internal/program/sink", may: []string{"internal/input"}},
	{path: "internal/program/demo", may: []string{
		api, wait, "client", "internal/base/secret", "internal/phrase/failure", "internal/program/sink",
	}},
	{path: "internal/program/sdkgen", may: []string{
		api, "internal/base/apierr", "internal/gen/openapi", "internal/contract/idempotent", "internal/phrase/failure",
	}},
	{path: "examples/...", may: []string{api, "client", "outbox"}},
	{path: "cmd/sealane/internal/powercut", may: []string{"..."}},
	{path: "cmd/sealane/...", may: []string{
		api, "client", "cmd/sealane/...", "outbox", "server",
		"internal/algorithm/backoff", "internal/base/...", "internal/catalog", "internal/input", "internal/management/backup",
		"internal/outboxrelay", "internal/phrase/...", "internal/program/...", "internal/secrecy/...", "internal/stream",
		"internal/trust",
	}},
	{path: "test/...", may: []string{"..."}},
}

// shardParts are the packages of the shard's state machine, lowest first.
var shardParts = []string{
	"record", "hold", "errortext", "command", "query",
	"internal/txn", "internal/message", "internal/streams", "internal/control", "check",
}

// shardBelow returns the parts of the state machine below one, and the packages that all parts may import.
func shardBelow(part string) []string {
	may := []string{"internal/phrase/frozen", "internal/rules", "internal/stream", "lane", "policy"}
	for _, name := range shardParts[:slices.Index(shardParts, part)] {
		may = append(may, "shard/"+name)
	}
	return may
}

// otherModules are the nested modules. They may import what an external program may, and what tests may.
var otherModules = []string{"test/bench"}

// testsMayImport is what test files may import in addition to their package's rule.
var testsMayImport = slices.Concat(engine, []string{
	"test/...", "api/...", "internal/gen/...", "client", "client/internal/examplenode", "server",
	"internal/bug", "internal/delivery/http", "internal/outboxrelay", "internal/rules", "internal/program/sink", "internal/stream",
	"internal/contract/version", "internal/management/autobackup", "internal/management/usage", "internal/service/streams",
})

// impure are the standard packages that no pure package may import.
var impure = []string{
	"os", "net", "net/http", "sync", "sync/atomic", "math/rand", "math/rand/v2", "crypto/rand", "log", "log/slog", "io", "context", "runtime",
	"syscall", "os/exec", "math", "unsafe", "reflect", "path/filepath", "io/fs", "testing",
}

// impureCalls are functions of package time that read or wait for a clock.
var impureCalls = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTimer", "NewTicker"}

// vagueNames are package names that say nothing about what belongs in them.
var vagueNames = []string{"util", "utils", "common", "types", "pkg", "misc", "helpers", "base"}
