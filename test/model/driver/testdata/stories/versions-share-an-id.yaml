# All versions of an event have one ID.
- add version: {}
- sign up: {customer: acme}
- publish: {customer: acme, event: e3, type: invoice.paid, ordering key: k1, both versions: true}
