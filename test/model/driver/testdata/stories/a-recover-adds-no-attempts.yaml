# A recover does not move a message to a policy whose attempts it has used up.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- receiver: {host: a, becomes: failing}
- publish: {customer: acme, event: e1, type: invoice.paid}
- recover: {customer: acme, target: billing}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, attempts: 2}
- recover: {customer: acme, target: billing}
