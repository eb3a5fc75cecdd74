# A saved definition does not give a former customer's secret to the next owner of the name.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- save file: {customer: acme, target: billing}
- delete customer: {customer: acme, now: true}
- sign up: {customer: acme}
- apply file: {}
- publish: {customer: acme, event: e1, type: invoice.paid}
