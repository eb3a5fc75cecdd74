# Such an export names its user only in its body.
- sign up: {customer: acme}
- apply: {customer: acme, target: workers, kind: group, host: office, export: true}
- receiver: {host: office, becomes: hanging}
- publish: {customer: acme, event: e1, type: price.changed, user: bob, expiry: 144h}
- replay all: {customer: acme, target: workers, type: price.changed, allow duplicate: true}
- upgrade: {}
- erase: {customer: acme, user: bob}
