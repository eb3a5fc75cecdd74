package nodes

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
)

func clusterStatus(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the health of the cluster, its nodes and its shards", Args: cli.Args(),
		Long: `The first line is the summary: healthy; degraded, with the problems; or unavailable, if some shards cannot
accept messages. Warnings leave the cluster healthy, and are counted. Each finding follows with what to do next.
The tables show the cluster as the responding node sees it.`,
		RunE: a.Calling(func(ctx context.Context, c *client.Client, _ []string) error {
			resp, err := c.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
			return a.Print(resp.GetCluster(), err, func() error {
				printCluster(a.Out, resp.GetCluster())
				if strings.HasPrefix(healthSummary(resp.GetCluster()), "unavailable") {
					fmt.Fprintln(a.Out,
						"\nIf a majority is lost for good, "+
							"`sealane backup create --help` says how to recover from the rest.")
				}
				return nil
			})
		}),
	}
}

func printCluster(w io.Writer, c *sealanev1.Cluster) {
	fmt.Fprintf(w, "%s\ncluster %s as node %s sees it\n", healthSummary(c), c.GetIncarnation(),
		cmp.Or(c.GetAnsweredBy(), "?"))
	if v := c.GetApplyVersion(); v != 0 {
		fmt.Fprintf(w, "apply version %d%s\n", v, cli.Prefixed("; ", cli.Printable(c.GetUpgradeStatus())))
	}
	if tolerance := toleranceOf(c); tolerance != "" {
		fmt.Fprintln(w, tolerance)
	}
	if point := c.GetRecoveryPoint(); point != nil {
		age := "none"
		if point.GetAge() != nil {
			age = point.GetAge().AsDuration().Round(time.Second).String()
		}
		fmt.Fprintf(w, "recovery point: %s (%s)\n", age, cli.Printable(point.GetDetail()))
	}
	if missing := c.GetMissingReports(); len(missing) > 0 {
		fmt.Fprintf(w, "it has no report from %s\n", strings.Join(missing, ", "))
	}
	printFindings(w, c)
	fmt.Fprintln(w)
	printNodes(w, currentNodes(c))
	fmt.Fprintln(w)
	shards := cli.NewTable("SHARD", "LEADER", "TERM", "PENDING", "UNCERTAIN", "REPLICAS")
	for _, s := range c.GetShards() {
		pending, uncertain := "-", "-"
		if s.GetCounted() {
			pending, uncertain = cli.Number(s.GetPending()), cli.Number(s.GetUncertainAttempts())
		}
		shards.Add(cli.Number(s.GetNumber()), cmp.Or(s.GetLeader(), "-"), cli.Number(s.GetTerm()), pending, uncertain,
			replicas(s))
	}
	if s := c.GetControlGroup(); s != nil {
		shards.Add("control", cmp.Or(s.GetLeader(), "-"), cli.Number(s.GetTerm()), "-", "-", replicas(s))
	}
	shards.Print(w)
}

// toleranceOf says which further failures the cluster survives. It returns "" for a single node.
func toleranceOf(c *sealanev1.Cluster) string {
	if len(currentNodes(c)) < 2 {
		return ""
	}
	text := "it can lose no node now"
	if n := int(c.GetToleratedNodeFailures()); n > 0 {
		text = fmt.Sprintf("it can lose any %s now", cli.Count(n, "node"))
	}
	zoned := slices.ContainsFunc(currentNodes(c), func(n *sealanev1.Node) bool { return n.GetZone() != "" })
	switch zones := c.GetToleratedZones(); {
	case len(zones) > 0:
		text += "; zones of which it can lose one: " + cli.Printable(strings.Join(zones, ", "))
	case zoned:
		text += "; it can lose no zone"
	}
	return text
}

func printNodes(w io.Writer, list []*sealanev1.Node) {
	t := cli.NewTable("NODE", "STATE", "REACHABLE", "LEADS", "VERSION", "BOOT", "GRPC", "PEERS", "ZONE")
	for _, n := range list {
		t.Add(n.GetId(), nodeState(n), cli.YesNo(n.GetReachable()), cli.Number(n.GetLeading()),
			cmp.Or(n.GetVersion(), "-"), cmp.Or(n.GetBootId(), "-"),
			cmp.Or(n.GetGrpcAddress(), "-"), cmp.Or(n.GetPeerAddress(), "-"), cmp.Or(n.GetZone(), "-"))
	}
	if !slices.ContainsFunc(list, func(n *sealanev1.Node) bool { return n.GetZone() != "" }) {
		t.Omit("ZONE")
	}
	t.Print(w)
}

func nodeState(n *sealanev1.Node) string {
	if n.GetState() == sealanev1.NodeState_NODE_STATE_UNSPECIFIED {
		return "-"
	}
	return n.GetState().String()
}

// replicas lists a shard's replicas with their roles, and their lag if they have any.
func replicas(s *sealanev1.Shard) string {
	list := make([]string, 0, len(s.GetReplicas()))
	for _, r := range s.GetReplicas() {
		role := strings.ToLower(r.GetRole().String())
		if r.GetRole() == sealanev1.ReplicaRole_ROLE_UNSPECIFIED {
			role = "unknown"
		}
		text := r.GetNodeId() + " " + role
		if p := r.GetPlacement(); p != "" && p != "VOTER" && !strings.EqualFold(p, role) {
			text += " " + p
		}
		if r.GetQuarantined() {
			text += " QUARANTINED"
		}
		if r.GetLag() > 0 {
			text += fmt.Sprintf(" (%d behind)", r.GetLag())
		}
		list = append(list, text)
	}
	return cmp.Or(strings.Join(list, ", "), "-")
}

// healthSummary returns the one-line summary of the cluster's health.
func healthSummary(c *sealanev1.Cluster) string {
	var down []string
	for _, s := range c.GetShards() {
		if !s.GetAvailable() {
			down = append(down, cli.Number(s.GetNumber()))
		}
	}
	problems, warnings := problemsOf(c)
	var counted []string
	if warnings > 0 {
		counted = []string{cli.Count(warnings, "warning")}
	}
	degraded := len(problems) > 0
	problems = append(problems, counted...)
	switch {
	case len(down) > 0:
		return fmt.Sprintf("unavailable: %d of %s", len(down), cli.Count(len(c.GetShards()), "shard")) +
			because(problems)
	case c.GetControlGroup() != nil && !c.GetControlGroup().GetAvailable():
		return "unavailable: the control group, so nothing can be administered; messages still flow" + because(problems)
	case c.GetHealth() == sealanev1.ClusterHealth_UNAVAILABLE:
		return "unavailable: " + strings.Join(problems, "; ")
	case c.GetPaused():
		return fmt.Sprintf("paused since it was restored to the state of %s; "+
			"nothing is sent before `sealane cluster resume --reason TEXT`",
			cli.Time(c.GetRestored().GetBegan())) + because(problems)
	case c.GetPausedByOperator():
		return "paused by an operator; nothing is sent before `sealane cluster resume --reason TEXT`" +
			because(problems)
	case degraded:
		return "degraded: " + strings.Join(problems, "; ")
	}
	return fmt.Sprintf("healthy: %s, %s%s", cli.Count(len(currentNodes(c)), "node"),
		cli.Count(len(c.GetShards()), "shard"), because(append(counted, notes(c)...)))
}

func because(list []string) string { return cli.Prefixed("; ", strings.Join(list, "; ")) }

// currentNodes returns the nodes that have not been removed.
func currentNodes(c *sealanev1.Cluster) []*sealanev1.Node {
	removed := func(n *sealanev1.Node) bool { return n.GetState() == sealanev1.NodeState_REMOVED }
	return slices.DeleteFunc(slices.Clone(c.GetNodes()), removed)
}

// notes returns remarks on conditions that leave the cluster healthy, such as drained nodes and moving replicas.
func notes(c *sealanev1.Cluster) (list []string) {
	if factor := c.GetReplicationFactor(); factor > 1 && len(currentNodes(c)) == 1 {
		list = append(list, fmt.Sprintf("one copy of everything, %d with %d more nodes", factor, factor-1))
	}
	for _, n := range currentNodes(c) {
		if n.GetState() == sealanev1.NodeState_DRAINING {
			list = append(list, "node "+n.GetId()+" is drained")
		}
	}
	moving := 0
	for _, s := range c.GetShards() {
		for _, r := range s.GetReplicas() {
			if p := r.GetPlacement(); p == "ADDING" || p == "REMOVING" {
				moving++
			}
		}
	}
	if moving > 0 {
		list = append(list, fmt.Sprintf("%s on the move", cli.Count(moving, "replica")))
	}
	return list
}
