package portal

import (
	"slices"

	"github.com/sealane/sealane/internal/delivery/chat"
	"github.com/sealane/sealane/internal/replica/definitions"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// previews returns by event type what a chat would show for the type's example, or nil if no service is offered.
func previews(platform *sealanev1.Platform) map[string]string {
	isChat := func(offer string) bool { return chat.Service(offer).Known() }
	if !slices.ContainsFunc(platform.GetPortal().GetOffers(), isChat) {
		return nil
	}
	texts := definitions.ChatTemplates(platform.GetEventTypes())
	for _, t := range platform.GetEventTypes() {
		texts[t.GetName()] = chat.Preview(texts[t.GetName()], t.GetName(), t.GetExample())
	}
	return texts
}

// checkFormat refuses a chat service that the platform does not offer. An unknown one is left to the validation.
func (d *draft) checkFormat(format string) error {
	service := chat.Named(format)
	if !service.Known() {
		return nil
	}
	return d.needOffer(string(service), "http.format", string(service) == d.current.GetHttp().GetFormat())
}
