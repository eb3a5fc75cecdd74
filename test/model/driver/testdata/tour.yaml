# Every step and every field, in one month of a platform.
- upgrade: {}
- add version: {default: 2}
- set grace: {to: 480h}
- sign up: {customer: acme, partitions: 1}
- set quota: {customer: acme, destinations: 2}
- keep events: {customer: acme, age: 1000h}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, types: invoice.*, user: ann, version: 1, export: true}
- apply: {customer: acme, target: mail, kind: destination, host: b, attempts: 2, lifetime: 240h, on unknown: retry, backlog: 5,
    disable after: 1h, keep messages: 48h, keep payloads: 30m, keep failures: 48h, pinned: true}
- apply: {customer: acme, target: workers, kind: group, version: 2, host: office, attempts: 2, lifetime: 240h, types: invoice.*, user: ann,
    on unknown: retry, keep messages: 48h, keep failures: 48h, export: true, at end: true}
- apply: {customer: acme, target: projection, kind: reader, host: office}
- apply defaults: {customer: acme}

# A day without trouble.
- publish: {by: admin, customer: acme, event: e1, type: invoice.paid, user: ann, ordering key: k1, both versions: true}
- publish: {customer: acme, event: e2, type: invoice.paid, user: ann, ordering key: k1, delay: 45m, expiry: 144h}
- repeat: {customer: acme, event: e2}
- reschedule: {customer: acme, event: e2, delay: 48h}
- reschedule: {customer: acme, event: e2, delay: 48h}
- reschedule: {customer: acme, event: e2, delay: 48h}
- cancel delayed: {customer: acme, type: price.changed}
- submit: {customer: acme, target: mail, event: e3, type: price.changed, user: bob, ordering key: k2, delay: 45m, expiry: 144h}
- cancel: {customer: acme, target: mail, event: e3}
- change url: {by: link, customer: acme, target: billing, host: b}
- change filter: {by: link, customer: acme, target: billing, types: invoice.paid}
- choose version: {by: link, customer: acme, target: billing, version: 2}
- choose version: {by: link, customer: acme, target: billing, version: 1}
- rotate secret: {by: admin, customer: acme, target: billing, leaked: true, force: true}
- maintain: {work: transfer_leadership}
- maintain: {work: snapshot}
- maintain: {work: add_shards}
- maintain: {work: rotate_keys}
- kill: {node: 1}

# Receivers and workers fail, and are repaired.
- receiver: {host: b, becomes: hanging}
- receiver: {host: office, becomes: refusing}
- publish: {customer: acme, event: e4, type: invoice.paid, user: ann}
- resolve: {customer: acme, target: billing, verdict: dead-letter}
- receiver: {host: office, becomes: hanging}
- publish: {customer: acme, event: e5, type: invoice.paid, user: ann}
- receiver: {host: b}
- receiver: {host: office}
- reset circuit: {by: operator, customer: acme, target: billing}
- repin: {customer: acme, target: mail}
- replay all: {customer: acme, target: workers, type: invoice.paid, allow duplicate: true}
- recover: {by: link, customer: acme, target: billing, since: 10m, type: invoice.paid, allow duplicate: true, include delivered: true, include skipped: true}
- replay: {customer: acme, target: billing, event: e4, allow duplicate: true}
- purge: {customer: acme, target: billing, expired: true}

# Mistakes are taken back.
- pause: {customer: acme, target: billing}
- seek: {customer: acme, target: billing, since: 10m}
- cancel all: {customer: acme, target: billing, type: invoice.paid, since: 10m, include held: true, include restored: true}
- cancel all: {customer: acme, target: workers}
- resume: {customer: acme, target: billing, skip missed: true}
- switch off: {customer: acme, target: billing}
- switch on: {customer: acme, target: billing}
- pause cluster: {}
- withdraw: {customer: acme, type: price.changed}
- resume cluster: {}
- reinstate: {customer: acme, type: price.changed}
- retire: {}
- publish: {customer: acme, event: e9, type: invoice.paid, user: ann, newer alone: true}
- erase: {customer: acme, event: e1}
- erase: {customer: acme, event: e3}
- erase: {customer: acme, user: bob}
- save file: {customer: acme, target: billing}
- close: {customer: acme, target: billing}
- delete: {customer: acme, target: billing, force: true}
- apply file: {}
- delete: {customer: acme, target: projection}

# The customer leaves and comes back, and the cluster is lost.
- revoke key: {customer: acme, key: operator}
- pause customer: {customer: acme}
- resume customer: {customer: acme}
- delete customer: {customer: acme}
- restore customer: {customer: acme}
- backup: {}
- pause customer: {customer: acme}
- change url: {customer: acme, target: mail, host: a}
- restore: {archive: true}
- resume cluster: {}
- repeat changes: {mistake: PauseCustomer}
- resume cluster: {}
- wait: {for: 768h7m}
- restore: {}
- resume cluster: {}
