package destinationapi

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/base/apierr"
	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/mapping/adapter/kinds"
	"github.com/sealane/sealane/internal/mapping/sealing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// A file from `destination get` carries the generated signing secrets in saved_secrets, and not in their own fields.
// There they would count as written: the file would be refused after a rotation and in a cluster with another key, and
// a copy under another name would share them.

// useSavedSecrets gives a destination that is being created its saved secrets, where d asks for generated ones. The
// stored versions of a deleted destination are no source of secrets, because the name may have a new owner.
func (s *Service) useSavedSecrets(name string, base *editBase, d *sealanev1.Destination) error {
	owner, _, err := catalog.GetNamespace(s.groups.ControlState(), base.Namespace)
	if err != nil {
		return err
	}
	if d.NamespaceCreationId != owner.CreationID() {
		return refuseFormerSecrets(d)
	}
	if base.current != nil || d.GetSavedSecrets().GetDestination() != name {
		return nil
	}
	for field, ref := range sealing.References(d) {
		encrypted := d.GetSavedSecrets().GetEncrypted()[field]
		if !ref.GetGenerate() || encrypted == "" {
			continue
		}
		plain, err := s.decrypt(base.Namespace, catalog.SecretRef{Encrypted: encrypted})
		if err != nil {
			continue // the response warns of the new secret
		}
		trial := proto.CloneOf(d)
		sealing.References(trial)[field].Source = &sealanev1.SecretReference_Encrypted{Encrypted: encrypted}
		replaced := func(old retiredSecret) bool { return old.field == field && old.replaced }
		if slices.ContainsFunc(s.retiredSecrets(base, trial), replaced) {
			continue
		}
		ref.Source = &sealanev1.SecretReference_Value{Value: plain}
	}
	return nil
}

// refuseFormerReceiver refuses to give a destination the receiver of a definition that was read in an earlier namespace
// of this name. That receiver would get the events of the name's new owner.
func refuseFormerReceiver(base *editBase, d *sealanev1.Destination, next *catalog.Destination) error {
	if base.current == nil || d.NamespaceCreationId == "" || d.NamespaceCreationId == base.current.NamespaceCreationId {
		return nil
	}
	present, err := kinds.TargetOf(&base.last.Spec)
	if err != nil {
		return err
	}
	former, err := kinds.TargetOf(next)
	if err != nil || former.LaneKey() == present.LaneKey() {
		return err
	}
	return apierr.Invalid("namespace_creation_id", "is that of another namespace, whose receiver would get this "+
		"one's events; remove this field if that is meant")
}

// refuseFormerSecrets refuses a definition that was read in an earlier namespace of this name, if it has an encrypted
// signing secret in the secret's own field, as the API's responses do.
func refuseFormerSecrets(d *sealanev1.Destination) error {
	for field, ref := range sealing.References(d) {
		if d.NamespaceCreationId != "" && isSigning(field) && ref.GetEncrypted() != "" {
			return apierr.Invalid("namespace_creation_id", "is that of another namespace, whose signing secret the "+
				"definition has; remove the secret to get a new one, or remove this field to keep it")
		}
	}
	return nil
}
