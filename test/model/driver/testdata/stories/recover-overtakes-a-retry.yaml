# A recover sends an earlier event before a later one of its ordering key that waits for a retry.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- publish: {customer: acme, event: e5, type: invoice.paid, ordering key: k1}
- receiver: {host: a, becomes: hanging}
- publish: {customer: acme, event: e6, type: invoice.paid, ordering key: k1}
- recover: {customer: acme, target: billing, type: invoice.paid, include delivered: true}
