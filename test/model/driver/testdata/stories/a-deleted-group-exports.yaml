# The dead letters that a forced deletion makes are exported first.
- sign up: {customer: acme}
- apply: {customer: acme, target: workers, kind: group, host: office, on unknown: hold, export: true}
- receiver: {host: office, becomes: hanging}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann}
- delete: {customer: acme, target: workers, force: true}
