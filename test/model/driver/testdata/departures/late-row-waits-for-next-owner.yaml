# An outbox row of a deleted customer goes to the next owner of the name.
- sign up: {customer: acme}
- delete customer: {customer: acme, now: true}
- insert: {customer: acme, event: e1, type: invoice.paid, user: ann}
