package sealing

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/mapping/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	webhook "github.com/sealane/sealane/internal/delivery/http"
)

// Rotation says how to replace a signing secret.
type Rotation struct {
	Scheme string // empty: every kind of signature that the destination has
	Value  string // empty: generate one
	Grace  time.Duration
	Force  bool // drop a previous secret that still signs
}

// Rotate returns a copy of current with a new signing secret. The old one signs as well until now plus the grace time.
func (s Sealer) Rotate(current *sealanev1.Destination, r Rotation, now time.Time) (Sealed, error) {
	out := Sealed{Destination: proto.CloneOf(current)}
	rotated := schemes(out.Destination, r.Scheme)
	switch {
	case r.Scheme != "" && r.Scheme != standardWebhooks && r.Scheme != hmacScheme:
		return Sealed{}, apierr.Invalid("scheme", "must be %s or %s", standardWebhooks, hmacScheme)
	case len(rotated) == 0:
		kind, _ := signingOf(current)
		missing := scheme{kind: kind, name: cmp.Or(r.Scheme, standardWebhooks)}
		return Sealed{}, apierr.Invalid("name", "is a destination without %s, so there is nothing to rotate",
			missing.field())
	}
	if err := refusePlaceholder("value", r.Value); err != nil {
		return Sealed{}, err
	}
	if r.Value == "" {
		out.Generated = webhook.NewSigningSecret()
		r.Value = out.Generated
	}
	for _, one := range rotated {
		if err := r.retire(one, now); err != nil {
			return Sealed{}, err
		}
		var c request.Checker
		encrypted := s.encrypt(&c, "value", r.Value, one.name == standardWebhooks, nil)
		if err := c.Err(); err != nil {
			return Sealed{}, err
		}
		*one.secret = &sealanev1.SecretReference{Source: &sealanev1.SecretReference_Encrypted{Encrypted: encrypted}}
	}
	return out, nil
}

// retire makes a scheme's current secret the previous secret, which keeps signing until the grace time ends.
func (r Rotation) retire(s scheme, now time.Time) error {
	// Do not drop a previous secret that still signs unless forced. Receivers may depend on it, especially if this call
	// is a retry of a rotation that already succeeded.
	if end := *s.previousUntil; *s.previous != nil && r.Grace > 0 && !r.Force {
		until := "it is removed"
		if end != nil {
			until = end.AsTime().Format(time.RFC3339)
		}
		if end == nil || now.Before(end.AsTime()) {
			return fmt.Errorf("%w: the previous secret signs until %s; set force to drop it now",
				apierr.ErrRotationInProgress, until)
		}
	}
	*s.previous = nil
	*s.previousUntil = nil
	if r.Grace > 0 {
		*s.previous = *s.secret
		*s.previousUntil = timestamppb.New(now.Add(r.Grace + time.Second - 1).Truncate(time.Second))
	}
	return nil
}
