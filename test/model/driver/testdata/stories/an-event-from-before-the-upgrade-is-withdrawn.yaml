# The trace called the event skipped, and did not mention its withdrawal.
- sign up: {customer: default}
- apply: {customer: default, target: workers, kind: group, host: office}
- receiver: {host: office, becomes: away}
- publish: {customer: default, event: e3, type: invoice.paid}
- upgrade: {}
- withdraw: {customer: default, type: invoice.paid}
