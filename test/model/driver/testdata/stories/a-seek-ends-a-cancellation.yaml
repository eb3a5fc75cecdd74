# The platform's seek undoes a cancellation of events that the target had not reached.
- sign up: {customer: acme}
- apply: {customer: acme, target: workers, kind: group, host: office}
- pause: {customer: acme, target: workers}
- publish: {customer: acme, event: e1, type: price.changed}
- wait: {for: 1h7m}
- publish: {customer: acme, event: e2, type: invoice.paid}
- cancel all: {customer: acme, target: workers, type: invoice.paid}
- seek: {customer: acme, target: workers, since: 10m}
- resume: {customer: acme, target: workers}
