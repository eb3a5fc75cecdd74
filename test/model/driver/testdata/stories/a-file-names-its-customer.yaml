# A saved definition goes to the customer that it came from.
- sign up: {customer: acme}
- apply: {customer: acme, target: mail, kind: destination, host: a}
- save file: {customer: acme, target: mail}
- delete: {customer: acme, target: mail}
- apply file: {}
