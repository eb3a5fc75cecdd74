# An outbox row of a deleted customer neither reaches nor holds up the next owner of the name.
- sign up: {customer: acme}
- delete customer: {customer: acme, now: true}
- insert: {customer: acme, event: e1, type: invoice.paid, user: ann, ordering key: k1}
- insert: {customer: acme, event: e2, type: invoice.paid, user: ann, ordering key: k1}
