# A repeated publish with another deliver_at is a conflict.
- sign up: {customer: default}
- publish: {customer: default, event: e5, type: price.changed, delay: 45m}
- repeat: {customer: default, event: e5, changed: deliver_at}
