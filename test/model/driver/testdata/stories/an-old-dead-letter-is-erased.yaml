# A dead letter that was kept for an operator goes once it is erased.
- sign up: {customer: acme}
- apply: {customer: acme, target: workers, kind: group, host: office}
- receiver: {host: office, becomes: refusing}
- publish: {customer: acme, event: e1, type: invoice.paid, user: ann}
- wait: {for: 768h7m}
- erase: {customer: acme, user: ann}
- wait: {for: 29h7m}
