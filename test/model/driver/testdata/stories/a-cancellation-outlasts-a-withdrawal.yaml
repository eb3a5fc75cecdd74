# A cancellation covers a withdrawn event in the stream, so taking the withdrawal back sends nothing.
- sign up: {customer: acme}
- apply: {customer: acme, target: workers, kind: group, host: office}
- receiver: {host: office, becomes: away}
- publish: {customer: acme, event: e1, type: invoice.paid}
- withdraw: {customer: acme, type: invoice.paid}
- seek: {customer: acme, target: workers, since: 72h}
- cancel all: {customer: acme, target: workers, include held: true}
- reinstate: {customer: acme, type: invoice.paid}
