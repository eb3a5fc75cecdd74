# A replay that was cancelled stays for the destination's retention, although that is longer than its failure's.
- sign up: {customer: acme, partitions: 1}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, attempts: 1, keep messages: 960h}
- receiver: {host: a, becomes: hanging}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann}
- pause: {customer: acme, target: billing}
- replay all: {customer: acme, target: billing, allow duplicate: true}
- cancel: {customer: acme, target: billing, event: e1}
- wait: {for: 800h}
- wait: {for: 240h}
