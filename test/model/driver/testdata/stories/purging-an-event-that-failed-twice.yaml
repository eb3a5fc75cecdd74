# A purge of an event's last failure does not bring back its earlier one.
- sign up: {customer: acme}
- apply: {customer: acme, target: crm, kind: endpoint, host: a, attempts: 1}
- receiver: {host: a, becomes: picky}
- publish: {customer: acme, event: e1, type: price.changed, user: bob}
- seek: {customer: acme, target: crm}
- purge: {customer: acme, target: crm}
