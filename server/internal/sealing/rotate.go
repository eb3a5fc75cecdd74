package sealing

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/sealane/sealane/server/internal/apierr"
	"github.com/sealane/sealane/server/internal/request"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	webhook "github.com/sealane/sealane/delivery/http"
)

// Rotation says how to replace a signing secret.
type Rotation struct {
	Value string // empty: generate one
	Grace time.Duration
	Force bool // drop a previous secret that still signs
}

// Rotate returns a copy of current with a new signing secret. The old one signs as well until now plus the grace time.
func (s Sealer) Rotate(current *sealanev1.Destination, r Rotation, now time.Time) (Sealed, error) {
	out := Sealed{Destination: proto.CloneOf(current)}
	signing := Signing(out.Destination)
	if signing == nil {
		return Sealed{}, apierr.Invalid("name", "is a destination without %s, so there is nothing to rotate", signingField)
	}
	// Receivers may still depend on the previous secret, above all if this is a blind retry.
	if end := signing.PreviousSecretExpiresAt; signing.PreviousSecret != nil && r.Grace > 0 && !r.Force {
		until := "it is removed"
		if end != nil {
			until = end.AsTime().Format(time.RFC3339)
		}
		if end == nil || now.Before(end.AsTime()) {
			return Sealed{}, fmt.Errorf("%w: the previous secret signs until %s; set force to drop it now",
				apierr.ErrRotationInProgress, until)
		}
	}
	signing.PreviousSecret, signing.PreviousSecretExpiresAt = nil, nil
	if r.Grace > 0 {
		end := now.Add(r.Grace + time.Second - 1).Truncate(time.Second)
		signing.PreviousSecret, signing.PreviousSecretExpiresAt = signing.Secret, timestamppb.New(end)
	}
	if r.Value == "" {
		out.Generated = webhook.NewSigningSecret()
		r.Value = out.Generated
	}
	var c request.Checker
	signing.Secret = &sealanev1.SecretReference{
		Source: &sealanev1.SecretReference_Encrypted{Encrypted: s.encrypt(&c, "", r.Value, nil)},
	}
	return out, c.Err()
}
