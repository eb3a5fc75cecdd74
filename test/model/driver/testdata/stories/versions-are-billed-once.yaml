# Usage counts an event once, whatever its versions.
- add version: {}
- sign up: {customer: acme}
- publish: {customer: acme, event: e3, type: invoice.paid, ordering key: k1, both versions: true}
