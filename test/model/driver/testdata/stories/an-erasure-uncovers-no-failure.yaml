# An erasure cancels the message that has covered a dead letter, which is not missed again.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, attempts: 1, lifetime: 30m}
- pause: {customer: acme, target: billing}
- publish: {customer: acme, event: e2, type: invoice.paid, user: bob}
- wait: {for: 1h7m}
- seek: {customer: acme, target: billing}
- erase: {customer: acme, user: bob}
