# A wider filter sends no event that was published before it.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, types: invoice.paid}
- publish: {customer: acme, event: e1, type: price.changed}
- backup: {}
- restore: {}
- change filter: {customer: acme, target: billing}
- resume cluster: {}
