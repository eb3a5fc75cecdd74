# A customer's API key acts with the powers of the platform.
- sign up: {customer: acme}
- apply: {customer: acme, target: workers, kind: group, host: office}
- pause: {customer: acme, target: workers}
- resume: {by: operator, customer: acme, target: workers}
