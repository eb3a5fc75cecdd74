# A selector that names a type selects the event's other versions too.
- add version: {default: 2}
- sign up: {customer: acme}
- pause customer: {customer: acme}
- apply: {customer: acme, target: crm, kind: endpoint, host: b}
- publish: {customer: acme, event: e1, type: invoice.paid, ordering key: k1, both versions: true}
- withdraw: {customer: acme, type: invoice.paid}
