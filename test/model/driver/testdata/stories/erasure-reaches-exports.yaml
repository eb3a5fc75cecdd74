# An erasure reaches the exported copy of a dead letter.
- sign up: {customer: acme}
- apply: {customer: acme, target: mail, kind: destination, host: a, export: true}
- receiver: {host: a, becomes: refusing}
- submit: {customer: acme, target: mail, event: e1, type: invoice.paid, user: ann}
- erase: {customer: acme, user: ann}
