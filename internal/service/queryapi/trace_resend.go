package queryapi

import (
	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

// noteResend reports a resent event as DELIVERED, because of its earlier delivery, and explains the resend's outcome.
func noteResend(f *sealanev1.EventFate) {
	m := f.GetMessage()
	resend := "failed. " + f.Explanation
	switch f.Fate {
	case sealanev1.Fate_DELIVERED:
		resend = "was delivered at " + timeText(m.GetEndedAt().AsTime()) + "."
	case sealanev1.Fate_WAITING, sealanev1.Fate_DISABLED:
		resend = "is pending. " + f.Explanation
	case sealanev1.Fate_CANCELLED:
		resend = "was cancelled."
	case sealanev1.Fate_ERASED:
		resend = "did not succeed. " + erasedText
	}
	f.Fate = sealanev1.Fate_DELIVERED
	f.Explanation = "It was delivered at " + timeText(m.GetEarlierDeliveryAt().AsTime()) + ". A resend " + resend
}

// noteOtherDeliveries adds a note to a failed message's row if another message has delivered the same event, as happens
// after a seek back. The row keeps its fate, because the other message has a row of its own.
func noteOtherDeliveries(fates []*sealanev1.EventFate) {
	deliveredBy := map[string]string{} // message IDs by destination
	for _, f := range fates {
		if f.Fate == sealanev1.Fate_DELIVERED {
			deliveredBy[f.Message.GetDestination()] = f.Message.GetId()
		}
	}
	for _, f := range fates {
		failed := f.Fate == sealanev1.Fate_FAILED || f.Fate == sealanev1.Fate_EXPIRED
		if id := deliveredBy[f.Message.GetDestination()]; failed && id != "" {
			_, f.Explanation = fateOfMessage(f.Message, true)
			f.Explanation += " The event was delivered all the same, as " + id + "."
		} else if id := f.Message.GetCoveredBy(); failed && id != "" {
			f.Explanation += " It needs no replay, because " + id + " has taken the event over."
		}
	}
}
