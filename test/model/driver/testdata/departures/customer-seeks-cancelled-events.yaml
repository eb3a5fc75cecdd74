# A customer's seek sends events that the platform has cancelled or skipped.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- pause cluster: {}
- publish: {customer: acme, event: e2, type: invoice.paid}
- cancel all: {customer: acme, target: billing}
- seek: {by: link, customer: acme, target: billing}
