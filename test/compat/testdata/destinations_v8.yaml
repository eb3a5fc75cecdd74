# What the fixtures add from version 8 on. The test fills in the receiver's URL, the encrypted secret and the Kafka broker.
name: relayed
http: {url: "$URL/relayed", method: PUT, signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
lane: {max_pending: 2}
---
name: kafka
kafka: {brokers: ["$KAFKA"], topic: orders}
---
name: nats
nats: {url: "nats://127.0.0.1:1", subject: orders.new, stream: ORDERS, token: {encrypted: "$SECRET"}}
---
name: redis
redis: {url: "redis://127.0.0.1:1/0", stream: orders, password: {encrypted: "$SECRET"}, receipt_ttl: 1h}
---
name: grpc
grpc: {address: "127.0.0.1:1", method: /billing.v1.Billing/Charge, already_exists_is_delivered: true}
