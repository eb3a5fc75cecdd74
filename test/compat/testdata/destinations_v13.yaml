# The destinations that the fixtures have from version 13 on. Apart from the signature, they rely on the defaults.
name: plain
http: {url: "$URL/plain", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: moved
http: {url: "$URL/former", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: weekly
http: {url: "$URL/weekly", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
retry: {lifetime: 7d}
---
name: slow-retry
http: {url: "$URL/slow-retry", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
retry: {schedule: [12h]}
---
name: sqs
sqs:
  queue_url: http://127.0.0.1:1/123456789012/orders
  region: eu-west-1
  access_key_id: AKIAIOSFODNN7EXAMPLE
  secret_access_key: {encrypted: "$SECRET"}
