# A recover sends a delivered event again after retention has removed its message.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- publish: {customer: acme, event: e1, type: invoice.paid}
- wait: {for: 192h7m}
- recover: {customer: acme, target: billing, include delivered: true}
