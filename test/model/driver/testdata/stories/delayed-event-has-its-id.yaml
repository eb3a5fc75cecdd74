# The answer to a delayed publish has the event ID.
- sign up: {customer: default}
- publish: {customer: default, event: e3, type: price.changed, delay: 45m}
