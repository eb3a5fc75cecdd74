# The pause of a restore does not keep a customer's resume or deletion from being repeated.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a}
- apply: {customer: acme, target: crm, kind: endpoint, host: a}
- pause: {by: link, customer: acme, target: crm}
- backup: {}
- delete: {by: link, customer: acme, target: billing}
- resume: {by: link, customer: acme, target: crm}
- restore: {archive: true}
- repeat changes: {}
