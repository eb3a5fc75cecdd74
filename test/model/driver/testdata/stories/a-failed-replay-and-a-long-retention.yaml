# A replay that fails is kept like any failure, however long the destination's retention is.
- sign up: {customer: acme, partitions: 1}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, attempts: 1, keep messages: 960h}
- receiver: {host: a, becomes: hanging}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann}
- replay all: {customer: acme, target: billing, allow duplicate: true}
- wait: {for: 800h}
- wait: {for: 240h}
