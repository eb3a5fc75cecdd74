package server

import (
	"github.com/sealane/sealane/server/internal/cluster"
	"github.com/sealane/sealane/server/internal/controller"
	"github.com/sealane/sealane/server/internal/definitions"
	"github.com/sealane/sealane/server/internal/destinations"
	"github.com/sealane/sealane/server/internal/disk"
	"github.com/sealane/sealane/server/internal/frontend"
	"github.com/sealane/sealane/server/internal/group"
	"github.com/sealane/sealane/server/internal/metrics"
	"github.com/sealane/sealane/server/internal/peers"
	"github.com/sealane/sealane/server/internal/process"
	"github.com/sealane/sealane/server/internal/read"
	"github.com/sealane/sealane/server/internal/survey"
	"github.com/sealane/sealane/server/internal/upgrade"
	"github.com/sealane/sealane/server/internal/usage"
	"github.com/sealane/sealane/storage"
)

// The tests are in package server_test, because their harness imports this package. These methods exist only in tests,
// and show them the components of a node.

func (n *Node) Config() *Config                    { return n.cfg }
func (n *Node) Controller() *controller.Controller { return n.controller }
func (n *Node) Definitions() *definitions.Cache    { return n.definitions }
func (n *Node) Frontend() *frontend.Server         { return n.frontend }
func (n *Node) Meter() *usage.Meter                { return n.meter }
func (n *Node) Groups() *group.Set                 { return n.groups }
func (n *Node) Installer() *destinations.Installer { return n.installer }
func (n *Node) Member() *cluster.Member            { return n.member }
func (n *Node) Metrics() *metrics.Metrics          { return n.metrics }
func (n *Node) Peers() *peers.Peers                { return n.peers }
func (n *Node) Proc() *process.Process             { return n.proc }
func (n *Node) ProfileAddr() string                { return n.profiles.Addr }
func (n *Node) Reader() *read.Reader               { return n.reader }
func (n *Node) Services() *frontend.Services       { return n.services() }
func (n *Node) Space() *disk.Monitor               { return n.space }
func (n *Node) Store() *storage.Store              { return n.store }
func (n *Node) Surveyor() *survey.Surveyor         { return n.surveyor }
func (n *Node) Upgrader() *upgrade.Upgrader        { return n.upgrader }
