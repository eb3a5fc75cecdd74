package catalog

import (
	"errors"
	"fmt"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/internal/stream"
)

// Errors about streams, subscriptions and references to them.
var (
	// ErrStreamInUse means that a stream cannot be deleted, because something reads from it or publishes to it.
	ErrStreamInUse = errors.New("catalog: the stream is in use")
	// ErrSubscribed means that a destination cannot be deleted while a push subscription sends to it.
	ErrSubscribed = errors.New("catalog: a subscription sends to the destination")
	// ErrCycle means that the definition would make entries or dead letters flow in an endless loop.
	ErrCycle = errors.New("catalog: the definition makes a cycle")
)

// maxFlow bounds the streams, subscriptions and destinations that the search for a cycle visits.
const maxFlow = 50_000

// links are a definition's references to streams and destinations.
type links struct {
	reads string // the stream that a subscription reads; empty for any other definition
	sends string // the destination of a push subscription, or the stream that a destination publishes to
	kind  stream.Type
}

// linksOf returns the streams and destinations that a definition refers to. A target that does not decode counts as
// having no links; the shards refuse such a definition.
func linksOf(r Reader, namespace string, d *Destination) (links, error) {
	switch {
	case d.kind() == stream.KindSubscription:
		s, _ := stream.Decode[stream.Subscription](d.Target.Spec)
		return links{reads: stream.Of(d.Name), sends: s.Destination, kind: s.Type}, nil
	case d.kind() == stream.KindStream && !stream.IsKey(d.Name):
		s, _ := stream.Decode[stream.Stream](d.Target.Spec)
		n, err := Streams.Lookup(r, namespace, s.Name)
		return links{sends: n.NextKey("", s.Name)}, err
	}
	return links{}, nil
}

// checkLinks validates the streams and destinations that a definition refers to.
func checkLinks(r Reader, m *meta, namespace string, last *Version, d *Destination) (verdict, err error) {
	if !m.version.Has(rules.Streams) {
		return nil, nil
	}
	l, err := linksOf(r, namespace, d)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{l.reads, l.sends} {
		v, ok, err := Newest(r, namespace, name)
		if err != nil {
			return nil, err
		}
		if name != "" && (!ok || v.Deleted) {
			return fmt.Errorf("%w: there is no %s", ErrNotFound, Describe(name)), nil
		}
	}
	if stream.IsKey(d.Name) {
		if verdict, err := checkObjectKey(r, namespace, last, d.Name, l); verdict != nil || err != nil {
			return verdict, err
		}
	}
	if verdict, err := checkListener(r, namespace, d); verdict != nil || err != nil {
		return verdict, err
	}
	return checkCycle(r, namespace, d, l)
}

// Describe returns a human-readable name for a destination, stream or subscription.
func Describe(name string) string {
	switch {
	case stream.IsStream(name):
		return fmt.Sprintf("stream %q", stream.Name(name))
	case stream.IsKey(name):
		return fmt.Sprintf("subscription %q", stream.Name(name))
	}
	return fmt.Sprintf("destination %q", name)
}

// checkObjectKey refuses the definition of a stream or subscription if its internal name (key) is stale, because the
// name was applied or deleted after the proposer chose the key. It also refuses a new subscription that would exceed
// the limits of its stream.
func checkObjectKey(r Reader, namespace string, last *Version, key string, l links) (verdict, err error) {
	n, err := lookupKey(r, namespace, key)
	if err != nil {
		return nil, err
	}
	of, err := lookupKey(r, namespace, stream.Of(key))
	if err != nil {
		return nil, err
	}
	was, err := linksOf(r, namespace, &last.Spec)
	if err != nil {
		return nil, err
	}
	switch {
	case key != n.NextKey(l.reads, stream.Name(key)) || n.Live && was != l:
		verdict = fmt.Errorf("%w: %s was changed meanwhile", ErrStale, Describe(key))
	case n.Live || l.reads == "":
		// The limits below apply only to a new subscription.
	case of.Subscriptions >= stream.MaxSubscriptions || l.kind == stream.Group && of.Groups >= stream.MaxGroups:
		verdict = fmt.Errorf("%w: a stream may have %d subscriptions, %d of them consumer groups", ErrFull,
			stream.MaxSubscriptions, stream.MaxGroups)
	}
	return verdict, nil
}

// checkCycle refuses a definition if its messages or dead letters could flow back to the definition itself, or to the
// stream that it reads. The search is breadth-first and visits at most maxFlow definitions.
func checkCycle(r Reader, namespace string, d *Destination, l links) (verdict, err error) {
	seen := map[string]bool{"": true}
	for _, first := range []string{l.sends, d.DeadLetter.Export} {
		for todo := []string{first}; len(todo) > 0; todo = todo[1:] {
			switch name := todo[0]; {
			case seen[name]:
			case name == d.Name || name == l.reads:
				verdict = fmt.Errorf("%w: what goes to %s arrives at %s again", ErrCycle,
					Describe(first), Describe(name))
				return verdict, nil
			case len(seen) > maxFlow:
				return fmt.Errorf("%w: %s leads to more than %d subscriptions and destinations", ErrFull,
					Describe(first), maxFlow), nil
			default:
				next, err := flowsTo(r, namespace, name)
				if err != nil {
					return nil, err
				}
				seen[name] = true
				todo = append(todo, next...)
			}
		}
	}
	return nil, nil
}

// flowsTo returns the definitions that directly receive entries, messages or dead letters from the named definition.
// The list may contain empty names.
func flowsTo(r Reader, namespace, name string) ([]string, error) {
	if stream.IsStream(name) {
		return linked(r, keyReader, namespace, name, stream.MaxSubscriptions)
	}
	v, _, err := Newest(r, namespace, name)
	if err != nil {
		return nil, err
	}
	l, err := linksOf(r, namespace, &v.Spec)
	return []string{l.sends, v.Spec.DeadLetter.Export}, err
}

// linked lists up to limit names that read from a target (keyReader) or send to it (keySender).
func linked(r Reader, kind byte, namespace, target string, limit int) ([]string, error) {
	return suffixes(r, nameKey(kind, namespace, target+"\x00"), nameKey(kind, namespace, target+"\x01"), limit)
}

// updateLinks updates the indexes of names and links when the version next follows last.
func updateLinks(st State, last, next *Version) error {
	if last.Version > 0 && !last.Deleted {
		if err := link(st, last, -1); err != nil {
			return err
		}
	}
	if next.Deleted {
		return nil
	}
	return link(st, next, 1)
}

// link adds a version to the indexes of links, listeners and names if change is 1, and removes the version from them if
// change is -1.
func link(st State, v *Version, change int) error {
	name, namespace := v.Spec.Name, v.Namespace
	l, err := linksOf(st, namespace, &v.Spec)
	if err != nil {
		return err
	}
	index := func(kind byte, target string) error {
		key := nameKey(kind, namespace, target+"\x00"+name)
		if target == "" {
			return nil
		}
		if change < 0 {
			return st.Delete(key)
		}
		return st.Set(key, nil)
	}
	if err := index(keyReader, l.reads); err != nil {
		return err
	}
	if err := index(keySender, l.sends); err != nil {
		return err
	}
	if v.Spec.Target == nil || !stream.IsKey(name) {
		return nil // only streams and subscriptions are in the remaining indexes
	}
	if err := linkListener(st, v, change); err != nil {
		return err
	}
	n, err := lookupKey(st, namespace, name)
	if err != nil {
		return err
	}
	if n.Key != name {
		n = Named{Key: name, Uses: n.Uses + 1, Erased: n.Erased}
	}
	n.Live = change > 0
	if err := n.save(st, namespace); err != nil {
		return err
	}
	if l.reads == "" {
		return nil
	}
	// A subscription also counts towards the limits of its stream.
	of, err := lookupKey(st, namespace, l.reads)
	if err != nil {
		return err
	}
	of.Subscriptions += change
	if l.kind == stream.Group {
		of.Groups += change
	}
	return of.save(st, namespace)
}

// unlink prepares the deletion of a destination or stream, and refuses it while other definitions refer to that
// destination or stream. With force, a stream's subscriptions do not block the deletion, and their names are released.
// These subscriptions get no Deleted version, because the shards remove them together with the stream.
func unlink(st State, m *meta, namespace, name string, force bool) (verdict, err error) {
	senders, err := linked(st, keySender, namespace, name, 1)
	if err != nil {
		return nil, err
	}
	readers, err := linked(st, keyReader, namespace, name, stream.MaxSubscriptions)
	if err != nil {
		return nil, err
	}
	switch {
	case len(senders) > 0 && !stream.IsStream(name):
		return fmt.Errorf("%w: delete %s first", ErrSubscribed, Describe(senders[0])), nil
	case len(senders) > 0:
		return fmt.Errorf("%w: %s publishes to it", ErrStreamInUse, Describe(senders[0])), nil
	case len(readers) > 0 && !force:
		return fmt.Errorf("%w: %s reads it (%d in all); delete the subscriptions first, or force the deletion",
			ErrStreamInUse, Describe(readers[0]), len(readers)), nil
	}
	for _, key := range readers {
		v, _, err := Newest(st, namespace, key)
		if err != nil {
			return nil, err
		}
		gone := v
		gone.Deleted = true
		if err := updateExporterIndex(st, &v, &gone); err != nil {
			return nil, err
		}
		if err := link(st, &v, -1); err != nil {
			return nil, err
		}
		if err := indexForCleanup(st, m, &v, true); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
