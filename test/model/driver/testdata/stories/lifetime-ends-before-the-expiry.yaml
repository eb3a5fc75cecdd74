# A lifetime ends before the message's expire_at, so it is a dead letter, even if no node ran in between.
- sign up: {customer: default}
- receiver: {host: b, becomes: failing}
- apply: {customer: default, target: billing, kind: endpoint, host: b}
- publish: {customer: default, event: e3, type: invoice.paid, expiry: 144h}
- wait: {for: 768h7m}
- purge: {customer: default, target: billing}
