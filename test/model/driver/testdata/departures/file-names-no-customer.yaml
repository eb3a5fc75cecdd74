# A saved definition does not name its customer.
- sign up: {customer: acme}
- apply: {customer: acme, target: mail, kind: destination, host: a}
- save file: {customer: acme, target: mail}
- delete: {customer: acme, target: mail}
- apply file: {}
