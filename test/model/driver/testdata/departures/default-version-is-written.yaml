# The default version is written into an endpoint, which then ignores a later default.
- sign up: {customer: default}
- apply: {customer: default, target: billing, kind: endpoint, host: b}
- add version: {default: 2}
- apply defaults: {customer: default}
- publish: {customer: default, event: e8, type: invoice.paid}
