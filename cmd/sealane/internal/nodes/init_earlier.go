package nodes

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/base/durable"
	"github.com/sealane/sealane/server"
)

// This file handles the settings that exist before init runs. A restored node inherits the settings of the old cluster,
// and an adopted node (--adopt) keeps its own.

// ownedByInit are the settings that init derives from its flags, or that credentials-dir replaces.
var ownedByInit = []string{
	"initial-cluster", "credentials-dir", "auth-config", "tls-cert", "tls-key", "tls-ca", "cluster-key",
	"advertise-peer-addr", "advertise-grpc-addr", "advertise-http-addr",
}

// hostSpecific are the settings that apply to one host only, and so are not inherited in a restore.
var hostSpecific = []string{
	"node-id", "data-dir", "join", "zone", "audit-log", "grpc-addr", "http-addr", "peer-addr", "monitor-addr",
}

// earlierSettings returns the settings that an adopted or restored node starts from. Of their listen addresses, init
// keeps only the ports.
func (o *initOptions) earlierSettings(p nodePaths) (earlier map[string]string, err error) {
	earlier = map[string]string{}
	dropped := ownedByInit
	switch kept := filepath.Join(o.keys, settingsFile); {
	case o.adopt:
		earlier, err = o.adoptedSettings(p)
	case o.keys != "" && exists(kept):
		earlier, err = settingsIn(kept)
		dropped = slices.Concat(ownedByInit, hostSpecific)
	}
	maps.DeleteFunc(earlier, func(key, _ string) bool { return slices.Contains(dropped, key) })
	return earlier, err
}

// settingsBefore returns the path of the copy of an adopted node's original settings file.
func (p nodePaths) settingsBefore() string { return p.settings() + ".before-init" }

// adoptedSettings returns the settings with which an adopted node has run, as far as its settings file has them.
func (o *initOptions) adoptedSettings(p nodePaths) (old map[string]string, err error) {
	old = map[string]string{}
	// Prefer the copy: an interrupted run may have replaced the original.
	for _, path := range []string{p.settingsBefore(), p.settings()} {
		if exists(path) {
			if old, err = settingsIn(path); err != nil {
				return nil, err
			}
			break
		}
	}
	for _, key := range []string{"credentials-dir", "tls-cert", "auth-config"} {
		if old[key] != "" {
			return nil, cli.Usagef("adopt is for a node without TLS and authentication, and %s has %s",
				p.settings(), key)
		}
	}
	old["node-id"] = cmp.Or(old["node-id"], server.DefaultConfig().NodeID)
	old["data-dir"] = cmp.Or(old["data-dir"], p.state)
	return old, nil
}

// keepSettingsBefore copies the node's settings file to settingsBefore, unless the copy exists. The copy is empty if
// the node had no such file.
func (p nodePaths) keepSettingsBefore() error {
	if exists(p.settingsBefore()) {
		return nil
	}
	text, err := os.ReadFile(p.settings())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.WriteFile(p.settingsBefore(), text, 0o600)
}
