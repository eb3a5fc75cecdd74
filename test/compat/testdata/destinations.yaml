# The destinations of the fixtures. The test fills in the receiver's URL and the encrypted secret.
name: archive
http: {url: "$URL/archive", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
circuit: {failure_threshold: 1, open_for: 12h, max_open_for: 12h}
---
name: orders
http: {url: "$URL/orders", timeout: 10m, signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
lane: {spread: 3}
dead_letter: {export: {destination: archive}}
---
name: down
http: {url: "$URL/down", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
circuit: {failure_threshold: 1, open_for: 12h, max_open_for: 12h}
---
name: paused
http: {url: "$URL/paused", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
retry: {max_attempts: 1000, schedule: [1s]}
---
name: full
http: {url: "$URL/full", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
lane: {max_pending: 2}
