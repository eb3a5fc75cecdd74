# An endpoint that is switched off loses no event from the stream while the platform has paused it.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: b, backlog: 1}
- pause: {customer: acme, target: billing}
- publish: {customer: acme, event: e1, type: price.changed, user: ann}
- publish: {customer: acme, event: e2, type: price.changed, user: ann}
- switch off: {customer: acme, target: billing}
- wait: {for: 768h7m}
- wait: {for: 67m}
- wait: {for: 7s}
