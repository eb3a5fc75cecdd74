# Workers get each version of an event, and not just one.
- add version: {}
- sign up: {customer: default}
- apply: {customer: default, target: projection, kind: reader, host: office}
- publish: {customer: default, event: e2, type: invoice.paid, ordering key: k1, both versions: true}
