# A message stays for the destination's retention after a reschedule, even as a customer's dead letter.
- sign up: {customer: acme}
- apply: {customer: acme, target: billing, kind: endpoint, host: a, keep messages: 960h}
- pause: {customer: acme, target: billing}
- submit: {customer: acme, target: billing, event: e1, type: invoice.paid}
- reschedule: {customer: acme, target: billing, event: e1}
- close: {customer: acme, target: billing}
- wait: {for: 768h7m}
- wait: {for: 240h}
