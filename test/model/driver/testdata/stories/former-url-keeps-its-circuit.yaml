# Messages that keep their URL go on waiting for its circuit after the endpoint has got another one.
- sign up: {customer: acme}
- apply: {customer: acme, target: crm, kind: endpoint, host: a, pinned: true}
- receiver: {host: a, becomes: throttling}
- submit: {customer: acme, target: crm, event: e2, type: price.changed}
- wait: {for: 13m}
- publish: {customer: acme, event: e3, type: invoice.paid}
- change url: {customer: acme, target: crm, host: b}
