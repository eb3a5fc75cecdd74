package catalog

import (
	"fmt"
	"time"

	"github.com/sealane/sealane/internal/rules"
	"github.com/sealane/sealane/policy"
)

// MaxTargetBytes bounds the specification of a target.
const MaxTargetBytes = 128 << 10

// kindHTTP is the only adapter kind of apply version 7.
const kindHTTP = "http"

// Target says where a destination's messages go. Only the adapter of its kind reads the specification.
type Target struct {
	Kind string `json:"kind"`
	// Spec holds references to secrets, never their values. Equal definitions must have equal bytes.
	Spec []byte `json:"spec"`
	// Timeout bounds one attempt.
	Timeout time.Duration `json:"timeout"`
}

// AdapterTarget returns the destination's target, in whichever form it is stored. For a webhook that is stored in the
// form of apply version 7, the returned Spec has the same bytes that the shards hold.
func (d *Destination) AdapterTarget() (Target, error) {
	if d.Target != nil {
		return *d.Target, nil
	}
	if d.HTTP == nil {
		return Target{}, fmt.Errorf("%w: destination %q has no target", ErrInvalid, d.Name)
	}
	spec, err := encode(struct {
		*HTTPTarget
		Probe *Probe `json:"probe,omitempty"`
	}{d.HTTP, d.Probe})
	return Target{Kind: kindHTTP, Spec: spec, Timeout: d.HTTP.Timeout}, err
}

func (d *Destination) kind() string {
	if d.Target != nil {
		return d.Target.Kind
	}
	return kindHTTP
}

// checkTarget validates the target and policies of a destination's next version. last is zero for a new name.
func checkTarget(version rules.Version, last *Version, next *Destination) error {
	if err := next.checkRules(version); err != nil {
		return err
	}
	if last.Version > 0 && !last.Deleted && last.Spec.kind() != next.kind() {
		return fmt.Errorf("%w: the adapter is %s and cannot change; delete the destination first, or use another name",
			ErrInvalid, last.Spec.kind())
	}
	return nil
}

// target checks the fields that the targets of all adapters share. The adapter has already checked Target.Spec.
func (v *validator) target(d *Destination) {
	t := d.Target
	v.check(d.HTTP == nil && d.Probe == nil, t.Kind, "excludes another adapter")
	v.check(len(t.Spec) <= MaxTargetBytes, t.Kind, fmt.Sprintf("must be at most %d bytes", MaxTargetBytes))
	v.between(t.Kind+".timeout", t.Timeout, minTimeout, MaxTimeout)
	v.add(policy.ValidateTogether(d.Retry, d.Uncertainty, t.Timeout))
}
