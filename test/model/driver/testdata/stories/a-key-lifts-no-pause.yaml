# A customer's API key cannot lift the platform's pause.
- sign up: {customer: acme}
- apply: {customer: acme, target: workers, kind: group, host: office}
- pause: {customer: acme, target: workers}
- resume: {by: operator, customer: acme, target: workers}
