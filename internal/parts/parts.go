// Package parts shows the components of a running node to the tests in test/node, without adding them to the API of
// package server.
package parts

import (
	"net/http"

	"github.com/sealane/sealane/internal/base/config"
	"github.com/sealane/sealane/internal/base/disk"
	"github.com/sealane/sealane/internal/base/metrics"
	"github.com/sealane/sealane/internal/base/process"
	"github.com/sealane/sealane/internal/listener/frontend"
	"github.com/sealane/sealane/internal/management/cluster"
	"github.com/sealane/sealane/internal/management/controller"
	"github.com/sealane/sealane/internal/management/destinations"
	"github.com/sealane/sealane/internal/management/survey"
	"github.com/sealane/sealane/internal/management/usage"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/internal/replica/upgrade"
	"github.com/sealane/sealane/storage"
)

// Node holds the components of one node.
type Node struct {
	Config      *config.Config
	Controller  *controller.Controller
	Definitions *definitions.Cache
	Frontend    *frontend.Server
	Meter       *usage.Meter
	Groups      *group.Set
	Installer   *destinations.Installer
	Member      *cluster.Member
	Metrics     *metrics.Metrics
	Peers       *peers.Peers
	Proc        *process.Process
	Profiles    *http.Server // nil without profile-addr
	Reader      *read.Reader
	Services    *frontend.Services
	Space       *disk.Monitor
	Store       *storage.Store
	Surveyor    *survey.Surveyor
	Upgrader    *upgrade.Upgrader
}

// Of returns the components of a *server.Node. Package server sets this variable, because it cannot be imported here.
var Of func(node any) Node
