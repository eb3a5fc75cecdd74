# The event waits behind the uncertain message, and is not sent when that one is erased.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, on unknown: hold}
- receiver: {host: a, becomes: hanging}
- submit: {customer: acme, target: billing, event: e1, type: invoice.paid, user: bob, ordering key: k1}
- publish: {customer: acme, event: e2, type: invoice.paid, user: bob, ordering key: k1}
- receiver: {host: a}
- erase: {customer: acme, user: bob}
