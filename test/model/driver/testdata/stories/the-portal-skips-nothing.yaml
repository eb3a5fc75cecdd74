# The portal only adds earlier events, so it refuses a seek that would skip those that wait.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- close: {customer: acme, target: billing}
- publish: {customer: acme, event: e1, type: invoice.paid}
- wait: {for: 1h7m}
- seek: {by: link, customer: acme, target: billing, since: 10m}
