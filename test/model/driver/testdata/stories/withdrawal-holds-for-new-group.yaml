# A new group does not get a withdrawn event.
- sign up: {customer: default}
- publish: {customer: default, event: e1, type: invoice.paid}
- withdraw: {customer: default, type: invoice.paid}
- apply: {customer: default, target: workers, kind: group, host: office}
