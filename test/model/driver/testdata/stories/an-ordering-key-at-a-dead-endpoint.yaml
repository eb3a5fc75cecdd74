# All messages of an ordering key end after 30 days, and not one after the other.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- pause: {by: link, customer: acme, target: billing}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann, ordering key: k1}
- publish: {customer: acme, event: e2, type: invoice.paid, user: ann, ordering key: k1}
- publish: {customer: acme, event: e3, type: invoice.paid, user: ann, ordering key: k1}
- wait: {for: 768h7m}
