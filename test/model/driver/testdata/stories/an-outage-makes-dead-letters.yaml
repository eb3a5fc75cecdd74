# A message that an outage has made expire is a dead letter.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- receiver: {host: a, becomes: gone}
- publish: {customer: acme, event: e1, type: price.changed}
- wait: {for: 768h7m}
- replay all: {customer: acme, target: billing}
