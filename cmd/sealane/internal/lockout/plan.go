package lockout

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
	"github.com/sealane/sealane/client"
	"github.com/sealane/sealane/cmd/sealane/internal/cli"
	"github.com/sealane/sealane/internal/phrase/warning"
)

// listKeys returns every API key of the cluster, and those of the responding node's file of principals.
func listKeys(ctx context.Context, a *cli.App, c *client.Client) (all []*sealanev1.ApiKey, err error) {
	request := &sealanev1.ListApiKeysRequest{AllNamespaces: true, PageSize: 1000}
	for page, err := range a.Pages(ctx, c.Access().ListApiKeys, request) {
		if err != nil {
			return nil, err
		}
		all = append(all, page.GetApiKeys()...)
	}
	return all, nil
}

func keyWithID(all []*sealanev1.ApiKey, id string) *sealanev1.ApiKey {
	if i := slices.IndexFunc(all, func(k *sealanev1.ApiKey) bool { return k.GetId() == id }); i >= 0 {
		return all[i]
	}
	return nil
}

// revocationScope says which API keys a procedure revokes.
type revocationScope struct {
	// exposed selects the API keys that an intruder may have.
	exposed func(*sealanev1.ApiKey) bool
	// actors are further audit names under which an intruder may have created keys.
	actors []string
	// since, unless zero, also revokes the keys that exposed keys or actors have created from this time on.
	since time.Time
	// spared are the IDs of keys that are never revoked.
	spared []string
	// lost is a node that is not expected to confirm a revocation, or "".
	lost string
}

// plan lists the active API keys to revoke, and those for the operator to review.
type plan struct {
	revoke []*sealanev1.ApiKey
	review []*sealanev1.ApiKey // kept, although an exposed key created them, directly or indirectly
}

// actorOf returns the name that audit records have for the holder of an API key.
func actorOf(k *sealanev1.ApiKey) string {
	if k.GetInFile() {
		return k.GetName()
	}
	return k.GetName() + "#" + k.GetId()
}

// plan finds the exposed API keys and all keys that were created with them, transitively. It also follows revoked and
// expired keys: an intruder may have created a key, used that to create another, and revoked the first.
func (s revocationScope) plan(all []*sealanev1.ApiKey) (p plan) {
	madeBy := map[string][]*sealanev1.ApiKey{}
	seen := map[*sealanev1.ApiKey]bool{}
	makers := slices.Clone(s.actors)
	for _, k := range all {
		maker := k.GetCreated().GetActor()
		switch {
		case slices.Contains(s.spared, k.GetId()):
		case s.exposed(k):
			makers = append(makers, actorOf(k))
			p.add(k, true)
		default:
			madeBy[maker] = append(madeBy[maker], k)
		}
	}
	for i := 0; i < len(makers); i++ {
		for _, k := range madeBy[makers[i]] {
			if seen[k] {
				continue // a principal in the principals file may have several keys, and so appear twice in makers
			}
			seen[k] = true
			makers = append(makers, actorOf(k))
			p.add(k, !s.since.IsZero() && !k.GetCreated().GetAt().AsTime().Before(s.since))
		}
	}
	return p
}

func (p *plan) add(k *sealanev1.ApiKey, revoke bool) {
	switch {
	case !k.GetActive():
	case revoke:
		p.revoke = append(p.revoke, k)
	default:
		p.review = append(p.review, k)
	}
}

func (p *plan) revokes(id string) bool {
	return slices.ContainsFunc(p.revoke, func(k *sealanev1.ApiKey) bool { return k.GetId() == id })
}

// rolesBeyond returns the roles that the API keys to revoke have, except for the roles in own.
func (p *plan) rolesBeyond(own []string) (roles []string) {
	for _, k := range p.revoke {
		for _, role := range k.GetRoles() {
			if !slices.Contains(own, role) && !slices.Contains(roles, role) {
				roles = append(roles, role)
			}
		}
	}
	return roles
}

// revokeAll revokes API keys until a listing shows no more to revoke, because an intruder may create new keys
// meanwhile. The returned plan lists all keys that it has revoked.
func (s revocationScope) revokeAll(
	ctx context.Context, a *cli.App, c *client.Client, key *newKey, reason string,
) (plan, error) {
	var revoked []*sealanev1.ApiKey
	for {
		all, err := listKeys(ctx, a, c)
		if err != nil {
			return plan{}, err
		}
		p := s.plan(all)
		if len(p.revoke) == 0 {
			return plan{revoke: revoked, review: p.review}, nil
		}
		key.replaceInContexts(a, p.revokes)
		for _, k := range p.revoke {
			a.StatusLine(fmt.Sprintf("revoking key %s (%d done)", k.GetId(), len(revoked)))
			req := &sealanev1.RevokeApiKeyRequest{Id: k.GetId(), Reason: reason}
			resp, err := a.Invoke(ctx, c.Access().RevokeApiKey, req)
			if err != nil {
				return plan{}, &cli.AboutError{What: "key " + k.GetId(), Err: err}
			}
			a.StatusLine("")
			warnings := resp.GetWarnings()
			for _, w := range resp.GetCodedWarnings() {
				if w.GetCode() == warning.NotConfirmed && slices.Equal(w.GetSubjects(), []string{s.lost}) {
					warnings = slices.DeleteFunc(warnings, func(text string) bool { return text == w.GetText() })
				}
			}
			a.PrintWarnings("key "+k.GetId(), warnings)
			revoked = append(revoked, k)
		}
	}
}

// shownKeys limits the rows in a table of keys. The JSON output lists all keys.
const shownKeys = 20

// printKeys prints a heading and the newest API keys, or nothing if there are none.
func printKeys(w io.Writer, heading string, keys []*sealanev1.ApiKey) {
	if len(keys) == 0 {
		return
	}
	newestFirst := slices.SortedStableFunc(slices.Values(keys), func(a, b *sealanev1.ApiKey) int {
		return b.GetCreated().GetAt().AsTime().Compare(a.GetCreated().GetAt().AsTime())
	})
	t := cli.NewTable("  ID", "NAMESPACE", "NAME", "ROLES", "CREATED", "BY")
	for _, k := range newestFirst[:min(len(keys), shownKeys)] {
		by := k.GetCreated().GetActor()
		if k.GetInFile() {
			by = "the file of principals"
		}
		t.Add("  "+k.GetId(), k.GetNamespace(), k.GetName(), strings.Join(k.GetRoles(), ","),
			cli.Time(k.GetCreated().GetAt()), by)
	}
	fmt.Fprintf(w, "\n%s\n", heading)
	t.Print(w)
	if more := len(keys) - shownKeys; more > 0 {
		fmt.Fprintf(w, "  and %d older ones, which -o json shows\n", more)
	}
}

// result is the JSON output of both procedures.
type result struct {
	NewKeyID string   `json:"new_key_id,omitempty"`
	Revoked  []string `json:"revoked_keys"`
	Review   []string `json:"keys_to_review"`
	// Remaining has the keys that a recovery has left, of the principals file or with the role cluster.
	Remaining []string `json:"remaining_keys,omitempty"`
	// Rotation is the ID of the operation that has replaced the cluster key.
	Rotation string `json:"rotation,omitempty"`
}

func (p *plan) result() result {
	r := result{Revoked: []string{}, Review: []string{}}
	for _, k := range p.revoke {
		r.Revoked = append(r.Revoked, k.GetId())
	}
	for _, k := range p.review {
		r.Review = append(r.Review, k.GetId())
	}
	return r
}
