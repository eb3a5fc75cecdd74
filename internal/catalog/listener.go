package catalog

import (
	"fmt"
	"strings"

	"github.com/sealane/sealane/internal/stream"
	"github.com/sealane/sealane/shard/record"
)

// MaxListeners bounds the listeners, which are streams that receive notifications. It applies separately to the
// listeners of each namespace and to the listeners of the whole cluster.
const MaxListeners = 16

// listenerKey returns the index key of a stream that receives notifications, or nil for any other definition.
func listenerKey(namespace string, d *Destination) []byte {
	if d.kind() != stream.KindStream || !stream.IsStream(d.Name) {
		return nil
	}
	s, _ := stream.Decode[stream.Stream](d.Target.Spec)
	switch name := namespace + "/" + d.Name; s.Notifications {
	case stream.OfNamespace:
		return nameKey(keyListener, namespace, name)
	case stream.OfCluster:
		return nameKey(keyListener, "", name)
	}
	return nil
}

// linkListener adds a stream to the index of listeners if change is 1, and removes the stream if change is -1. It
// ignores a definition that receives no notifications.
func linkListener(st State, v *Version, change int) error {
	key := listenerKey(v.Namespace, &v.Spec)
	switch {
	case key == nil:
		return nil
	case change < 0:
		return st.Delete(key)
	}
	return st.Set(key, nil)
}

// checkListener refuses a new listener beyond MaxListeners. The limit exists because every notification is written to
// every listener.
func checkListener(r Reader, namespace string, d *Destination) (verdict, err error) {
	key := listenerKey(namespace, d)
	if key == nil {
		return nil, nil
	}
	_, listed, err := r.Get(key)
	if err != nil {
		return nil, err
	}
	if listed {
		return nil, nil
	}
	all, err := scanListeners(r, key[:len(key)-len(namespace+"/"+d.Name)])
	if len(all) >= MaxListeners {
		verdict = fmt.Errorf("%w: at most %d streams may have the same value of notifications", ErrFull, MaxListeners)
	}
	return verdict, err
}

// Listeners returns the streams that receive only the notifications of the given namespace. If namespace is empty, it
// returns the streams that receive the notifications of all namespaces.
func Listeners(r Reader, namespace string) ([]Name, error) {
	return scanListeners(r, nameKey(keyListener, namespace, ""))
}

func scanListeners(r Reader, prefix []byte) ([]Name, error) {
	end := append(prefix[:len(prefix):len(prefix)], 0xff)
	return record.Collect(r, prefix, end, record.NoLimit, func(k, _ []byte) (Name, error) {
		namespace, key, _ := strings.Cut(string(k[len(prefix):]), "/")
		return Name{Namespace: namespace, Name: key}, nil
	})
}

// PushesTo returns the internal names of the push subscriptions that send to a destination.
func PushesTo(r Reader, namespace, destination string) ([]string, error) {
	return linked(r, keySender, namespace, destination, MaxDestinations)
}
