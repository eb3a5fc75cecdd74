package logcodec

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/sealane/sealane/internal/catalog"
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/record"
)

// AppendCatalog appends the encoding of a command of the control group to dst.
func AppendCatalog(dst []byte, c catalog.Command) ([]byte, error) {
	m := &logv1.CatalogCommand{}
	switch c := c.(type) {
	case *catalog.FoundCluster:
		m.Kind = &logv1.CatalogCommand_FoundCluster{FoundCluster: foundToLog(c)}
	case *catalog.ApplyDestination:
		m.Kind = &logv1.CatalogCommand_ApplyDestination{ApplyDestination: &logv1.ApplyDestination{
			Namespace:    c.Namespace,
			Spec:         specToLog(&c.Spec),
			Actor:        c.Actor,
			Version:      c.Edit.Version,
			Party:        uint32(c.Party),
			Reason:       c.Edit.Reason,
			Request:      c.Edit.Request,
			Accepted:     exposureToLog(c.Accepted),
			Subscription: subscriptionToLog(c.Subscription),
			AdoptedKey:   c.AdoptedKey,
			Home:         c.Home,
			Avoid:        convertNumbers[uint32](c.Avoid),
		}}
	case *catalog.DeleteDestination:
		m.Kind = &logv1.CatalogCommand_DeleteDestination{DeleteDestination: &logv1.DeleteDestination{
			Namespace: c.Namespace, Name: c.Name, Actor: c.Actor, Accepted: exposureToLog(c.Accepted),
			Party: uint32(c.Party),
		}}
	case *catalog.ChooseKey:
		m.Kind = &logv1.CatalogCommand_ChooseKey{ChooseKey: &logv1.ChooseKey{
			Operation: c.Operation, Key: c.Key, Adopt: c.Adopt, Retired: c.Retired,
		}}
	case *catalog.Reencrypt:
		m.Kind = &logv1.CatalogCommand_Reencrypt{Reencrypt: reencryptToLog(c.Replacements, 0)}
	case *catalog.SetPlatform:
		m.Kind = &logv1.CatalogCommand_SetPlatform{SetPlatform: &logv1.SetPlatform{
			Replaces: c.Replaces, Spec: c.Spec, Actor: c.Actor, Delete: c.Delete,
		}}
	case *catalog.ForgetChanges:
		m.Kind = &logv1.CatalogCommand_ForgetChanges{ForgetChanges: &logv1.ForgetChanges{Through: c.Through}}
	case *catalog.ReachPauses:
		m.Kind = &logv1.CatalogCommand_ReachPauses{ReachPauses: &logv1.ReachPauses{
			Version: c.Version, Shards: c.Shards, Waiting: c.Waiting, Behind: c.Behind,
		}}
	case *catalog.AgeGraces:
		m.Kind = &logv1.CatalogCommand_AgeGraces{AgeGraces: &logv1.AgeGraces{Elapsed: int64(c.Elapsed)}}
	case *catalog.SettleChanges:
		m.Kind = &logv1.CatalogCommand_SettleChanges{SettleChanges: byNameToLog(c, &logv1.SettleChanges{})}
	case *catalog.RepeatChange:
		inner, err := AppendCatalog(nil, c.Command)
		if err != nil {
			return dst, err
		}
		m.Kind = &logv1.CatalogCommand_RepeatChange{RepeatChange: &logv1.RepeatChange{Number: c.Number, Command: inner}}
	case *catalog.ForgetUndone:
		m.Kind = &logv1.CatalogCommand_ForgetUndone{ForgetUndone: &logv1.ForgetUndone{}}
	default:
		if !clusterToLog(m, c) && !operationToLog(m, c) && !accessToLog(m, c) && !catalogCleanupToLog(m, c) {
			return dst, fmt.Errorf("%w: %T", ErrUnknown, c)
		}
	}
	return proto.MarshalOptions{}.MarshalAppend(dst, m)
}

// DecodeCatalog decodes a command of the control group.
func DecodeCatalog(b []byte) (catalog.Command, error) {
	var m logv1.CatalogCommand
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	if len(m.ProtoReflect().GetUnknown()) > 0 {
		return nil, fmt.Errorf("%w: unknown kind", ErrUnknown)
	}
	switch k := m.Kind.(type) {
	case *logv1.CatalogCommand_FoundCluster:
		return foundFromLog(k.FoundCluster)
	case *logv1.CatalogCommand_FoundShards:
		return foundShardsFromLog(k.FoundShards)
	case *logv1.CatalogCommand_ApplyDestination:
		return applyFromLog(k.ApplyDestination)
	case *logv1.CatalogCommand_DeleteDestination:
		v := k.DeleteDestination
		c := &catalog.DeleteDestination{
			Namespace: v.Namespace,
			Name:      v.Name,
			Actor:     v.Actor,
			Party:     record.Party(v.Party),
			Accepted:  exposureFromLog(v.Accepted),
		}
		return c, errors.Join(known(v), known(v.Accepted))
	case *logv1.CatalogCommand_RegisterNode:
		n, err := nodeFromLog(k.RegisterNode.Node)
		return &catalog.RegisterNode{
			Node:            n,
			NeedsInvitation: k.RegisterNode.NeedsInvitation,
		}, errors.Join(known(k.RegisterNode), err)
	case *logv1.CatalogCommand_SetNodeState:
		v := k.SetNodeState
		return &catalog.SetNodeState{
			Node:    v.Node,
			State:   catalog.NodeState(v.State),
			Replica: v.Replica,
			Gone:    v.Gone,
		}, known(v, v.State)
	case *logv1.CatalogCommand_ChangePlacement:
		v := k.ChangePlacement
		return &catalog.ChangePlacement{
			Group: v.Group, ExpectVersion: v.ExpectVersion, Replica: v.Replica, State: catalog.ReplicaState(v.State),
		}, known(v, v.State)
	case *logv1.CatalogCommand_Invite:
		return &catalog.Invite{Node: k.Invite.Node, Token: k.Invite.Token}, known(k.Invite)
	case *logv1.CatalogCommand_Redeem:
		return &catalog.Redeem{Token: k.Redeem.Token, Member: k.Redeem.Member}, known(k.Redeem)
	case *logv1.CatalogCommand_PreferLeader:
		v := k.PreferLeader
		return &catalog.PreferLeader{Group: v.Group, ExpectVersion: v.ExpectVersion, Node: v.Node}, known(v)
	case *logv1.CatalogCommand_RaiseVersion:
		return &catalog.RaiseVersion{To: k.RaiseVersion.To, Confirmed: k.RaiseVersion.Confirmed}, known(k.RaiseVersion)
	case *logv1.CatalogCommand_SetClockBack:
		return &catalog.SetClockBack{Order: k.SetClockBack.Order, To: timeOf(k.SetClockBack.To)}, known(k.SetClockBack)
	case *logv1.CatalogCommand_ChooseKey:
		v := k.ChooseKey
		return &catalog.ChooseKey{Operation: v.Operation, Key: v.Key, Adopt: v.Adopt, Retired: v.Retired}, known(v)
	case *logv1.CatalogCommand_Reencrypt:
		all, err := replacementsFromLog[catalog.Replacement](k.Reencrypt)
		return &catalog.Reencrypt{Replacements: all}, errors.Join(err, unexpected(k.Reencrypt.Epoch != 0))
	case *logv1.CatalogCommand_SetPlatform:
		v := k.SetPlatform
		return &catalog.SetPlatform{Replaces: v.Replaces, Spec: v.Spec, Actor: v.Actor, Delete: v.Delete}, known(v)
	case *logv1.CatalogCommand_ForgetChanges:
		return &catalog.ForgetChanges{Through: k.ForgetChanges.Through}, known(k.ForgetChanges)
	case *logv1.CatalogCommand_ReachPauses:
		v := k.ReachPauses
		c := &catalog.ReachPauses{Version: v.Version, Shards: v.Shards, Waiting: v.Waiting, Behind: v.Behind}
		return c, known(v)
	case *logv1.CatalogCommand_AgeGraces:
		return &catalog.AgeGraces{Elapsed: duration(k.AgeGraces.Elapsed)}, known(k.AgeGraces)
	case *logv1.CatalogCommand_OpenFeatures:
		return &catalog.OpenFeatures{Version: k.OpenFeatures.Version}, known(k.OpenFeatures)
	case *logv1.CatalogCommand_RegisterOperation:
		return registerOperationFromLog(k.RegisterOperation)
	case *logv1.CatalogCommand_AdvanceOperation:
		return byNameFromLog[catalog.AdvanceOperation](k.AdvanceOperation)
	case *logv1.CatalogCommand_RecordTargets:
		return byNameFromLog[catalog.RecordTargets](k.RecordTargets)
	case *logv1.CatalogCommand_FinishOperation:
		return byNameFromLog[catalog.FinishOperation](k.FinishOperation)
	case *logv1.CatalogCommand_SettleChanges:
		return byNameFromLog[catalog.SettleChanges](k.SettleChanges)
	case *logv1.CatalogCommand_RepeatChange:
		v := k.RepeatChange
		inner, err := DecodeCatalog(v.Command)
		return &catalog.RepeatChange{Number: v.Number, Command: inner}, errors.Join(err, known(v))
	case *logv1.CatalogCommand_ForgetUndone:
		return &catalog.ForgetUndone{}, known(k.ForgetUndone)
	}
	return catalogCleanupFromLog(&m)
}
