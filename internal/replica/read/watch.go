package read

import (
	"context"

	"github.com/sealane/sealane/internal/base/wait"
	"github.com/sealane/sealane/internal/bug"
	peerv1 "github.com/sealane/sealane/internal/gen/sealane/peer/v1"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/peers"
	"github.com/sealane/sealane/internal/replica/watch"
	"github.com/sealane/sealane/shard/record"
)

// remoteWatch watches a message through a node that has a replica of its shard. Whenever the stream ends, it wakes the
// watcher and opens a new stream. No change is missed, because a woken watcher reads the message again.
func (rd *Reader) remoteWatch(ctx context.Context, sh *group.Shard, id record.MessageID) (*watch.Watcher, func()) {
	ctx, cancel := context.WithCancel(ctx)
	w := &watch.Watcher{Changed: make(chan struct{}, 1)}
	go func() {
		for ctx.Err() == nil {
			rd.proc.Bugs.Run(bug.Call, func() { rd.followRemote(ctx, sh, id, w) })
			w.Poke()
			if wait.Pause(ctx, peers.AskPause) != nil {
				return
			}
		}
	}()
	return w, cancel
}

func (rd *Reader) followRemote(ctx context.Context, sh *group.Shard, id record.MessageID, w *watch.Watcher) {
	for _, node := range rd.holders(sh.Ref) {
		m := &peerv1.WatchRequest{Group: sh.Ref.Number, MessageId: id[:]}
		stream, err := rd.peers.Client(node).Watch(ctx, m)
		if err != nil {
			continue
		}
		heard := false
		for {
			if _, err := stream.Recv(); err != nil {
				break
			}
			heard = true
			w.Poke()
		}
		if heard {
			return
		}
	}
}

// Subscribe registers a watcher for changes of a message, on the local replica or else on another node's.
func (rd *Reader) Subscribe(ctx context.Context, sh *group.Shard, id record.MessageID) (*watch.Watcher, func(), error) {
	if err := sh.Ref.Failure(); err != nil {
		return nil, nil, err
	}
	if r := sh.Here(); r != nil {
		return r.Subscribe(id)
	}
	w, stop := rd.remoteWatch(ctx, sh, id)
	return w, stop, nil
}
