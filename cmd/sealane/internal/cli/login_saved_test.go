package cli

import (
	"testing"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestRenewalWithoutAnIDToken(t *testing.T) {
	half, end := time.Unix(1800, 0), time.Unix(3600, 0)
	old := Login{Issuer: "staff", Name: "staff/ann", Token: "old", RefreshToken: "used", RenewAt: half, ExpiresAt: end}
	for pending, next := range map[bool]time.Time{false: end, true: half} {
		want := old
		want.RefreshToken = "next"
		want.RenewAt = next
		got := new(App).renewed(&old, &sealanev1.FinishSignInResponse{RefreshToken: "next", Pending: pending})
		if *got != want {
			t.Errorf("pending %t: %+v, want %+v", pending, *got, want)
		}
	}
}
