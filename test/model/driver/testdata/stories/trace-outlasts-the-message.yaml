# Trace knows an event's fate after its message is removed.
- sign up: {customer: default}
- apply: {customer: default, target: workers, kind: group, host: office}
- publish: {customer: default, event: e1, type: price.changed}
- wait: {for: 192h7m}
