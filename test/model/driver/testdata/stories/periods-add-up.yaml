# The usage of two adjacent periods adds up.
- sign up: {customer: default}
- publish: {customer: default, event: e1, type: price.changed}
