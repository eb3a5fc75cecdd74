# A delayed event keeps its ID after a restore.
- sign up: {customer: acme}
- publish: {customer: acme, event: e1, type: invoice.paid, delay: 45m}
- backup: {}
- wait: {for: 1h7m}
- restore: {}
- resume cluster: {}
