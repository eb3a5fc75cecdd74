# A message that was replayed and delivered is kept for as long as its dead letter is.
- sign up: {customer: acme, partitions: 1}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, attempts: 1}
- receiver: {host: a, becomes: hanging}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann}
- receiver: {host: a}
- replay all: {customer: acme, target: billing, allow duplicate: true}
- wait: {for: 240h}
- wait: {for: 500h}
