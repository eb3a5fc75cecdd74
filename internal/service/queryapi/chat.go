package queryapi

import (
	"cmp"
	"context"
	"strconv"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/delivery"
	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/mapping/convert"
	"github.com/sealane/sealane/internal/replica/definitions"
	"github.com/sealane/sealane/internal/replica/group"
	"github.com/sealane/sealane/internal/replica/read"
	"github.com/sealane/sealane/shard/query"
	"github.com/sealane/sealane/shard/record"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// noteChatText adds to the explanation of a delivery to a chat service which text was sent. The note is left out if it
// cannot be read, since the fate is known without it.
func (t *tracer) noteChatText(ctx context.Context, f *sealanev1.EventFate) {
	m := f.GetMessage()
	if m.GetState() != sealanev1.GenerationState_DELIVERED {
		return
	}
	service := t.chatService(f.GetDestination(), m.GetDestinationVersion())
	if service == "" {
		return
	}
	var details record.Details
	ctx = read.Whole(ctx, t.namespace, &sealanev1.GetMessageRequest{Id: m.GetId()})
	fresh := func(*group.Shard) (read.Freshness, error) { return defaultFreshness, nil }
	_, err := t.reader.ReadOne(ctx, "id", m.GetId(), fresh, func(v *read.View, id record.MessageID) error {
		ledger, _, err := query.GetLedger(v.State, record.Ref{ID: id, Generation: m.GetGeneration()})
		if n := len(ledger.Attempts); n > 0 {
			details = ledger.Attempts[n-1].Outcome.Evidence.Details
		}
		return err
	})
	if err != nil || details.Get(chat.SourceDetail) == "" {
		return
	}
	f.Explanation += " Its text: " + details.Get(chat.SourceDetail)
	if version := details.Get(chat.VersionDetail); version != "" {
		f.Explanation += " (platform version " + version + ")"
	}
	f.Explanation += "."
	if service == chat.Teams {
		f.Explanation += " Only the workflow's run history says whether Teams has posted it."
	}
}

// chatService returns the service that a version of a destination sends to, if any.
func (t *tracer) chatService(name string, version uint32) chat.Service {
	v, ok, err := catalog.GetVersion(t.groups.ControlState(), t.namespace, name, uint64(version))
	if err != nil || !ok {
		return ""
	}
	d, err := convert.DestinationOf(&v)
	if err != nil {
		return ""
	}
	return cmp.Or(chat.Named(d.GetHttp().GetFormat()), chat.At(d.GetHttp().GetUrl()))
}

// addChatTexts composes again the text that each attempt of a message has sent to a chat service, if any.
func (s *Service) addChatTexts(v *read.View, namespace string, id record.MessageID, m *sealanev1.Message) error {
	var withPayload *sealanev1.Message
	texts := map[string]string{} // by the version of the platform's definition
	for _, g := range m.Generations {
		for _, a := range g.Attempts {
			details := a.GetOutcome().GetEvidence().GetDetails()
			if details[chat.SourceDetail] == "" || m.PayloadRemovedAt != nil {
				continue
			}
			var err error
			if withPayload == nil {
				if withPayload, err = readMessage(v, namespace, id, true); err != nil {
					return err
				}
			}
			version := details[chat.VersionDetail]
			if texts[version] == "" {
				if texts[version], err = s.chatText(withPayload, version); err != nil {
					return err
				}
			}
			a.ChatText = texts[version]
		}
	}
	return nil
}

// chatText returns "" if that version of the platform's definition is no longer kept.
func (s *Service) chatText(m *sealanev1.Message, platformVersion string) (string, error) {
	platform := &definitions.Platform{}
	if version, err := strconv.ParseUint(platformVersion, 10, 64); err == nil {
		stored, kept, err := catalog.GetPlatform(s.groups.ControlState(), version)
		if err != nil || !kept {
			return "", err
		}
		if platform, err = definitions.DecodePlatform(stored); err != nil {
			return "", err
		}
	}
	r := delivery.Request{MessageID: m.Id, Payload: m.Payload, Attributes: pairs(m.Attributes)}
	return chat.Compose(&r, platform.ChatTemplate).Text, nil
}
