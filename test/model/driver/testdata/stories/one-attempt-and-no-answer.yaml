# Nobody resolves a customer's timeouts by hand, so the first event must not hold up its ordering key.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, attempts: 1}
- receiver: {host: a, becomes: hanging}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann, ordering key: k1}
- receiver: {host: a}
- publish: {customer: acme, event: e2, type: invoice.paid, user: ann, ordering key: k1}
