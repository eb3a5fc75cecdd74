# A lifetime runs again from the resume of a restored cluster, even if nothing is sent then.
- sign up: {customer: acme}
- apply: {customer: acme, target: crm, kind: endpoint, host: b}
- receiver: {host: b, becomes: refusing}
- publish: {customer: acme, event: e1, type: price.changed}
- backup: {}
- restore: {}
- resume cluster: {}
- wait: {for: 96h7m}
