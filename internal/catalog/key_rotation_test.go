package catalog_test

import (
	"reflect"
	"testing"

	"github.com/sealane/sealane/controlops"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/rules"
)

func rotatingGroup(t *testing.T) *group {
	g := foundedGroup(t, 1, 2)
	raised := raise(1)
	raised.To = uint32(rules.KeyRotation)
	g.one(raised)
	g.check(g.one(&catalog.RegisterOperation{ID: "first", Kind: controlops.RotateKeys}).Err)
	return g
}

func TestKeyRotationNeedsVersion10(t *testing.T) {
	g := foundedGroup(t, 3, 2)
	g.one(raiseTo9())
	g.refused(&catalog.RegisterOperation{ID: "first", Kind: controlops.RotateKeys}, catalog.ErrUpgradeRequired)
}

func TestChooseKey(t *testing.T) {
	g := rotatingGroup(t)
	second := &catalog.RegisterOperation{ID: "second", Kind: controlops.RotateKeys}
	g.refused(second, catalog.ErrTooManyOperations)
	g.refused(&catalog.ChooseKey{Operation: "first"}, catalog.ErrInvalid)
	g.check(g.one(&catalog.ChooseKey{Operation: "first", Key: "b"}).Err)
	g.check(g.one(named("before", 1)).Err)
	g.check(g.one(&catalog.ChooseKey{Operation: "first", Key: "b", Adopt: true, Retired: []string{"a"}}).Err)
	g.refused(&catalog.ChooseKey{Operation: "first", Key: "x", Adopt: true}, catalog.ErrStale)

	edit := named("after", 1)
	g.refused(edit, catalog.ErrStale)
	edit.AdoptedKey = "b"
	g.check(g.one(edit).Err)

	g.check(g.one(&catalog.FinishOperation{ID: "first", State: catalog.OperationCancelled}).Err)
	g.refused(&catalog.ChooseKey{Operation: "first", Key: "b"}, catalog.ErrStale)
	g.check(g.one(second).Err)
	g.check(g.one(&catalog.ChooseKey{Operation: "second", Key: "c", Adopt: true}).Err)
	got, err := catalog.GetKeyRotation(g.st)
	g.check(err)
	want := catalog.KeyRotation{Operation: "second", Chosen: "c", Adopted: true, Key: "c", Retired: []string{"b", "a"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestReencrypt(t *testing.T) {
	g := rotatingGroup(t)
	withSecret := func(text string, version uint64) *catalog.ApplyDestination {
		c := named("hook", 1)
		c.Edit.Version = version
		c.Spec.HTTP.SigningSecrets = []catalog.SecretRef{{Encrypted: text}}
		c.Spec.HTTP.SecretHeaders = []catalog.SecretHeader{{Name: "X-Key", Value: catalog.SecretRef{Encrypted: text}}}
		c.Spec.Labels = catalog.LabelsOf(map[string]string{"own": catalog.SecretMark(text)})
		return c
	}
	replace := func(version uint64, next string) *catalog.Reencrypt {
		one := catalog.Replacement{Namespace: "default", Name: "hook", Version: version, Old: "old", New: next}
		return &catalog.Reencrypt{Replacements: []catalog.Replacement{one}}
	}
	early := g.one(withSecret("old", 1)).Version
	g.refused(replace(1, "longer"), catalog.ErrInvalid)
	for i, c := range []*catalog.Reencrypt{replace(2, "new"), replace(1, "new"), replace(1, "new")} {
		if r := g.one(c); r.Err != nil || r.Changed != (i == 1) {
			t.Errorf("command %d: %+v", i, r)
		}
	}
	if r := g.one(withSecret("new", 2)); r.Err != nil || r.Changed || r.Version.Version != 1 {
		t.Errorf("the stored version is not the one with the new text: %+v", r)
	}
	epoch, ok, err := catalog.Installable(g.st, &early)
	if err != nil || !ok || epoch != 1 || early.Spec.HTTP.SigningSecrets[0].Encrypted != "new" {
		t.Errorf("a version that was read earlier is installed in epoch %d as %+v: %t, %v", epoch, early.Spec.HTTP, ok, err)
	}
}
