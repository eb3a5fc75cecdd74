# An erased event waits for nobody, so it does not keep a group from being deleted.
- sign up: {customer: acme, partitions: 1}
- apply: {customer: acme, target: workers, kind: group, host: office}
- pause: {customer: acme, target: workers}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann}
- erase: {customer: acme, event: e1}
- delete: {customer: acme, target: workers}
