# A reader gets an event once, with all its versions.
- add version: {}
- sign up: {customer: default}
- apply: {customer: default, target: projection, kind: reader, host: office}
- publish: {customer: default, event: e2, type: invoice.paid, ordering key: k1, both versions: true}
