# A seek makes no second message of an event that still waits.
- sign up: {customer: bolt}
- apply: {customer: bolt, target: billing, kind: endpoint, host: b}
- receiver: {host: b, becomes: gone}
- publish: {customer: bolt, event: e1, type: invoice.paid}
- seek: {customer: bolt, target: billing}
