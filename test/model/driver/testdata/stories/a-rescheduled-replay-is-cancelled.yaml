# A replay is still one after it was rescheduled, so its dead letter counts again when it is cancelled.
- sign up: {customer: acme}
- apply: {customer: acme, target: mail, kind: destination, host: a}
- receiver: {host: a, becomes: refusing}
- submit: {customer: acme, target: mail, event: e1, type: invoice.paid}
- pause: {customer: acme, target: mail}
- replay: {customer: acme, target: mail, event: e1}
- reschedule: {customer: acme, target: mail, event: e1, delay: 45m}
- cancel: {customer: acme, target: mail, event: e1}
