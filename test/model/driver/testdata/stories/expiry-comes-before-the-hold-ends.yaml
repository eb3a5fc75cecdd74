# A paused message's expire_at passes before its 30 days do, so it is no dead letter, even if no node ran in between.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: b, export: true}
- pause: {by: link, customer: acme, target: billing}
- submit: {customer: acme, target: billing, event: e5, type: invoice.paid, expiry: 144h}
- wait: {for: 768h7m}
