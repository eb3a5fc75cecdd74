# Switching an endpoint off drops the events that it was holding.
- sign up: {customer: default}
- apply: {customer: default, target: billing, kind: endpoint, host: b}
- backup: {}
- restore: {}
- publish: {customer: default, event: e6, type: price.changed}
- switch off: {customer: default, target: billing}
