package logcodec

import (
	"errors"

	"github.com/sealane/sealane/internal/catalog"
	logv1 "github.com/sealane/sealane/internal/gen/sealane/log/v1"
	"github.com/sealane/sealane/shard/record"
)

func applyFromLog(m *logv1.ApplyDestination) (catalog.Command, error) {
	if err := errors.Join(known(m), known(m.Accepted)); err != nil {
		return nil, err
	}
	spec, err := specFromLog(m.Spec)
	c := &catalog.ApplyDestination{
		Namespace:  m.Namespace,
		Spec:       spec,
		Actor:      m.Actor,
		Party:      record.Party(m.Party),
		Accepted:   exposureFromLog(m.Accepted),
		Edit:       catalog.Edit{Version: m.Version, Reason: m.Reason, Request: m.Request},
		AdoptedKey: m.AdoptedKey,
		Home:       m.Home,
		Avoid:      convertNumbers[uint16](m.Avoid),
	}
	if m.Subscription != nil && err == nil {
		c.Subscription = &catalog.Destination{}
		*c.Subscription, err = specFromLog(m.Subscription)
	}
	return c, err
}

func convertNumbers[To, From uint16 | uint32](numbers []From) (converted []To) {
	for _, n := range numbers {
		converted = append(converted, To(n))
	}
	return converted
}

func subscriptionToLog(s *catalog.Destination) *logv1.DestinationSpec {
	if s == nil {
		return nil
	}
	return specToLog(s)
}

func endpointToLog(s *catalog.Destination, m *logv1.DestinationSpec) {
	m.Description = s.Description
	m.Profile = s.Profile
	m.SetByProfile = s.SetByProfile
	m.SetByEndpoint = s.Written
	m.RecordsWritten = s.RecordsWritten
	m.FollowNewest = s.FollowNewest
	m.SwitchedOff = s.SwitchedOff
	m.OffByPlatform = s.OffByPlatform
	m.Defaults = s.Defaults
	m.Given = s.Given
	m.Labels = string(s.Labels)
	if to := s.Subscribe; to != nil {
		m.Subscribe = &logv1.Subscribe{Stream: to.Stream, EventTypes: to.EventTypes, OptIn: to.OptIn}
		for _, a := range to.Attributes {
			m.Subscribe.Attributes = append(m.Subscribe.Attributes, &logv1.AttributeChoice{
				Name:   a.Name,
				Values: a.Values,
			})
		}
	}
}

func endpointFromLog(m *logv1.DestinationSpec, s *catalog.Destination) (err error) {
	s.Description = m.GetDescription()
	s.Profile = m.GetProfile()
	s.SetByProfile = m.GetSetByProfile()
	s.Written = m.GetSetByEndpoint()
	s.RecordsWritten = m.GetRecordsWritten()
	s.FollowNewest = m.GetFollowNewest()
	s.SwitchedOff = m.GetSwitchedOff()
	s.OffByPlatform = m.GetOffByPlatform()
	s.Defaults = m.GetDefaults()
	s.Given = m.GetGiven()
	s.Labels = catalog.Labels(m.GetLabels())
	if to := m.GetSubscribe(); to != nil {
		s.Subscribe = &catalog.Subscribe{Stream: to.Stream, EventTypes: to.EventTypes, OptIn: to.OptIn}
		err = known(to)
		for _, a := range to.Attributes {
			s.Subscribe.Attributes = append(s.Subscribe.Attributes, catalog.AttributeChoice{
				Name:   a.Name,
				Values: a.Values,
			})
			err = errors.Join(err, known(a))
		}
	}
	return err
}
