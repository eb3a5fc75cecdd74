package catalog

import "github.com/sealane/sealane/internal/stream"

// StreamOfEvent returns the newest version of the stream that an event of a namespace was published to, even if that
// was deleted. An ID has only a hash of its stream, so each is tried.
func StreamOfEvent(r Reader, namespace string, id stream.EventID) (v Version, found bool, err error) {
	const namesAtOnce = 256
	for names, err := range Names(r, namespace, namesAtOnce) {
		if err != nil {
			return v, false, err
		}
		for _, n := range names {
			if stream.IsStream(n.Name) && id.BelongsTo(n.Namespace, n.Name) {
				v, found, err = Newest(r, n.Namespace, n.Name)
				return v, found && id.Entry().Home() < v.Spec.Lane.Spread, err
			}
		}
	}
	return v, false, nil
}
