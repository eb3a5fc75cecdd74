package layering

import (
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// A backup copies the groups at different moments. So wherever one group hands something to another, a restore must
// make the two copies agree. These tables name every package above the shards that makes a shard's command, and the
// commands that it makes.

// handOvers are the commands that come from the state of another group, each with what a restore does about it.
// docs/decisions/0010-backup.md explains them.
var handOvers = map[string]string{
	"internal/mapping/adapter/streamkind Publish": "the entry is appended from the sender's message or dead letter",
	"internal/management/relay Relay":             "the cursor starts over, and the lane's mark skips what it has",
	"internal/management/relay Publish":           "the lane keeps the notification during a backup, and offers it again",
	"internal/management/relay ReportHealth":      "every lane reports its condition to the first lane again",
	"internal/management/relay WakeRelay":         "a new leader tries every stopped subscription",
	"internal/service/consume Own":                "every owner must claim again, in all partitions",

	"internal/management/destinations InstallDestination": "the control group is copied last, and a new leader installs what it lacks",
	"internal/management/destinations ControlStep":        "the pause of an export lane is part of an install",
	"internal/management/controller SetPauses":            "the restore counts as a change of the pauses, so every shard gets them again",
	"internal/management/cleanup EraseDefinitions":        "it waits for the backup",
	"internal/management/cleanup RemoveVersions":          "the control group forgets a version only after every shard",
	"internal/management/keyrotation Reencrypt":           "each copy of a secret opens by itself, and the manifest names the keys of all",
	"internal/replica/upgrade RaiseVersion":               "the upgrade is finished",
	"internal/replica/group ResetClock":                   "each group finishes its own reset",
	"internal/replica/group RaiseVersion":                 "the control group is copied last, so a backup has every shard that it names",
	"internal/service/operationapi Withdraw":              "the restore lists it among the changes since the backup began, to be repeated",
	"internal/management/cleanup ForgetFates":             "it follows a stream's retention, which waits for the backup",
	"internal/replica/feed Relay":                         "it is part of a recover's step, as in controlops",
	"controlops ControlStep":                              "the operation is cancelled, or shown as outstanding in that shard",
	"controlops/coordinator ControlStep":                  "as in controlops",
}

// ownCommands come from a caller, or from the state of the shard that they go to.
var ownCommands = []string{
	"internal/management/backup InstallDestination", "internal/management/backup Publish",
	"internal/replica/propose ControlStep", // only to be read back; it is not proposed
	"internal/service/clusterapi HoldEntries",
	"internal/service/consume Lease", "internal/service/consume NoteConsumers", "internal/service/consume Settle",
	"internal/service/ingest Cancel", "internal/service/ingest Publish", "internal/service/ingest Reschedule",
	"internal/service/ingest Submit",
	"internal/service/preflight Cancel", "internal/service/preflight ControlStep", "internal/service/preflight Reschedule",
	"internal/management/relay AdvanceHealth", "internal/management/relay SaveRelay", "internal/management/relay TrimEntries",
	"internal/mapping/request Publish", "internal/mapping/request Submit",
}

// checkHandOvers compares the tables with the code.
func checkHandOvers(t *testing.T, pkgs []*packages.Package) {
	made := map[string]bool{}
	for _, p := range pkgs {
		if path := short(p); allowed(append(layersUpTo("listener"), "server", "controlops/..."), path) {
			for _, f := range p.Syntax {
				if !strings.HasSuffix(p.Fset.Position(f.Pos()).Filename, "_test.go") {
					ast.Inspect(f, func(n ast.Node) bool {
						made[path+" "+commandOf(p, n)] = true
						return true
					})
				}
			}
		}
	}
	maps.DeleteFunc(made, func(place string, _ bool) bool { return strings.HasSuffix(place, " ") })
	for _, place := range slices.Concat(ownCommands, slices.Collect(maps.Keys(handOvers))) {
		if !made[place] {
			t.Errorf("%q is listed in handover_test.go, but that package makes no such command", place)
		}
		delete(made, place)
	}
	for place := range made {
		t.Errorf("%q is new: list it in handover_test.go, and if it comes from another group, make a restore cover it", place)
	}
}

// commandOf returns the name of the shard's command that a literal, a call or an address gives, or "".
func commandOf(p *packages.Package, n ast.Node) string {
	switch n.(type) {
	case *ast.CompositeLit, *ast.CallExpr, *ast.UnaryExpr:
	default:
		return ""
	}
	of := p.TypesInfo.TypeOf(n.(ast.Expr))
	if results, ok := of.(*types.Tuple); ok && results.Len() > 0 {
		of = results.At(0).Type()
	}
	if pointer, ok := types.Unalias(of).(*types.Pointer); ok {
		of = pointer.Elem()
	}
	named, ok := types.Unalias(of).(*types.Named)
	if !ok || named.Obj().Pkg() == nil || !strings.HasPrefix(named.Obj().Pkg().Path(), module+"/shard/") {
		return ""
	}
	if kind := types.NewMethodSet(types.NewPointer(named)).Lookup(nil, "Kind"); kind == nil || len(kind.Index()) > 1 {
		return "" // a plan only contains a command
	}
	return named.Obj().Name()
}
