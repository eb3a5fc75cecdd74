# The default lifetime leaves out a pause, also one that began under a written lifetime.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, lifetime: 240h}
- submit: {customer: acme, target: billing, event: e2, type: price.changed, delay: 48h}
- pause: {customer: acme, target: billing}
- wait: {for: 192h7m}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- resume: {customer: acme, target: billing}
