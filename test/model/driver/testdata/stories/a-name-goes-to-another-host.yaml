# The dead letters of a deleted destination do not go to another host that has got its name.
- sign up: {customer: default}
- apply: {customer: default, target: mail, kind: destination, host: a}
- save file: {customer: default, target: mail}
- pause cluster: {}
- change url: {customer: default, target: mail, host: b}
- submit: {customer: default, target: mail, event: e6, type: price.changed}
- delete: {customer: default, target: mail, force: true}
- apply file: {}
- recover: {customer: default, target: mail}
