package layering

import "slices"

// serverLayers are the folders of internal that make up a node, lowest first. A package may import its own layer and
// those below.
var serverLayers = []string{"base", "mapping", "replica", "management", "service", "listener"}

// serverLibraries is what every layer may import from outside the layers.
var serverLibraries = slices.Concat(engine, []string{
	"api/...", "internal/gen/...", "internal/algorithm/...", "internal/bug", "internal/catalog/...", "internal/contract/...",
	"internal/delivery/...", "internal/input", "internal/outboxrelay", "internal/phrase/...", "internal/rules",
	"internal/secrecy/...", "internal/stream", "internal/trust",
})

// serverRules returns the rules for package server and the layers that it assembles.
func serverRules() []rule {
	all := slices.Concat(serverLibraries, layersUpTo("listener"))
	rules := []rule{
		// Packages outside the layers use these, so they must know nothing of a running node.
		{path: "internal/base/durable"},
		{path: "internal/base/files"},
		{path: "internal/base/secret", may: []string{"internal/base/durable"}},
		{path: "internal/base/wait", may: []string{"internal/bug"}},

		{path: "server", may: append([]string{"internal/parts"}, all...)},
		{path: "internal/parts", may: all},
		{path: "internal/program/offline", may: append([]string{"server"}, all...)}, // a drill starts a node
	}
	for _, layer := range serverLayers {
		rules = append(rules, rule{path: "internal/" + layer + "/...", may: slices.Concat(serverLibraries, layersUpTo(layer))})
	}
	return rules
}

// layersUpTo returns the patterns of a layer and of all layers below it.
func layersUpTo(top string) []string {
	var patterns []string
	for _, layer := range serverLayers[:slices.Index(serverLayers, top)+1] {
		patterns = append(patterns, "internal/"+layer+"/...")
	}
	return patterns
}
