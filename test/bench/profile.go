package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// profiled runs a load while each node's CPU time and allocations are profiled, and then reads where it waited.
// Profiling costs a few percent, so the rates of such a run are not valid results.
func (b *bench) profiled(ctx context.Context, name string, system engine, load func() (run, error)) (run, error) {
	e, ours := system.(*sealane)
	if !b.o.profiles || !ours {
		return load()
	}
	if err := os.MkdirAll(b.o.out, 0o755); err != nil {
		return run{}, err
	}
	take := func(kind, query string) error {
		return parallel(len(e.profiles), len(e.profiles), func(i int) error {
			file := filepath.Join(b.o.out, fmt.Sprintf("%s-n%d-%s.pprof", name, i+1, kind))
			return saveProfile(ctx, e.profiles[i], kind+query, file)
		})
	}
	duringRun := fmt.Sprintf("?seconds=%d", max(1, int(b.o.run/time.Second)))
	taken := make(chan error, 2)
	go func() { taken <- take("profile", duringRun) }()
	go func() { taken <- take("allocs", duringRun) }()
	out, err := load()
	err = errors.Join(err, <-taken, <-taken)
	for _, kind := range []string{"block", "mutex"} {
		err = errors.Join(err, take(kind, ""))
	}
	return out, errors.Join(err, e.saveLeaders(ctx, filepath.Join(b.o.out, name+"-leaders.txt")))
}

// saveLeaders records who leads each shard, which tells a leader's profile from a follower's.
func (e *sealane) saveLeaders(ctx context.Context, file string) error {
	r, err := e.client.Cluster().GetCluster(ctx, &sealanev1.GetClusterRequest{})
	if err != nil {
		return err
	}
	var text []byte
	for _, s := range r.GetCluster().GetShards() {
		text = fmt.Appendf(text, "shard %d: %s\n", s.GetNumber(), s.GetLeader())
	}
	return os.WriteFile(file, text, 0o644)
}

// saveProfile writes one profile of the node at addr to a file.
func saveProfile(ctx context.Context, addr, what, file string) error {
	profile, err := plainREST(addr).Call(ctx, http.MethodGet, "/debug/pprof/"+what, "")
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(profile), 0o644)
}
