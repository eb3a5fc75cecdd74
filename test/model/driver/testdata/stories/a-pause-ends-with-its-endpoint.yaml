# A new endpoint does not begin with the pause of a deleted one.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- pause: {by: link, customer: acme, target: billing}
- delete: {customer: acme, target: billing}
- apply: {customer: acme, target: billing, kind: endpoint, host: b}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann}
