# A key of the platform's own namespace acts for the platform.
- sign up: {customer: default}
- apply: {customer: default, target: billing, kind: endpoint, host: a}
- pause: {by: operator, customer: default, target: billing}
- resume: {by: link, customer: default, target: billing}
