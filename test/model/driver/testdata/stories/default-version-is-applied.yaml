# An endpoint that has chosen no version gets the default one from apply-defaults.
- sign up: {customer: default}
- apply: {customer: default, target: billing, kind: endpoint, host: b}
- add version: {default: 2}
- apply defaults: {customer: default}
- publish: {customer: default, event: e8, type: invoice.paid}
