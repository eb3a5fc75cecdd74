package definitions

import (
	"strings"
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestNoteOtherSecrets(t *testing.T) {
	for hmacSecret, want := range map[string]string{
		"first":  "",
		"second": "this secret signs the header webhook-signature; X-Sig has another, which --scheme hmac shows\n",
	} {
		var note strings.Builder
		noteOtherSecrets(&note, &sealanev1.RevealSecretResponse{Secret: "first", Secrets: []*sealanev1.RevealedSecret{
			{Scheme: "standard_webhooks", Header: "webhook-signature", Secret: "first"},
			{Scheme: "hmac", Header: "X-Sig", Secret: hmacSecret},
		}})
		if note.String() != want {
			t.Errorf("got %q, want %q", note.String(), want)
		}
	}
}
