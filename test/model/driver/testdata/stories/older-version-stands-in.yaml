# An endpoint gets an older version if the event lacks the one that it has chosen.
- add version: {}
- sign up: {customer: default}
- apply: {customer: default, target: billing, kind: endpoint, host: a}
- choose version: {customer: default, target: billing, version: 2}
- publish: {customer: default, event: e2, type: invoice.paid}
