# A replay that has followed a new URL keeps that URL once the destination's messages no longer follow.
- sign up: {customer: acme}
- apply: {customer: acme, target: mail, kind: destination, host: b}
- submit: {customer: acme, target: mail, event: e2, type: invoice.paid}
- change url: {customer: acme, target: mail, host: a}
- replay: {customer: acme, target: mail, event: e2, allow duplicate: true}
- apply: {customer: acme, target: mail, kind: destination, host: b, pinned: true}
- replay: {customer: acme, target: mail, event: e2, allow duplicate: true}
