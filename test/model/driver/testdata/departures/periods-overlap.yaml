# Usage counts a day in both of two adjacent periods.
- sign up: {customer: default}
- publish: {customer: default, event: e1, type: price.changed}
