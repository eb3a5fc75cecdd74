# The count of waiting events has those that are held in the stream.
- sign up: {customer: default}
- apply: {customer: default, target: workers, kind: group, host: office}
- backup: {}
- restore: {}
- publish: {customer: default, event: e6, type: price.changed}
