# The endpoints that share payloads, in the fixtures from version 10 on. Each stream has two.
name: live-prompt
subscribe: {stream: live}
http: {url: "$URL/shared", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: live-waiting
subscribe: {stream: live}
http: {url: "$URL/shared", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: aged-prompt
subscribe: {stream: aged}
http: {url: "$URL/shared", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: aged-waiting
subscribe: {stream: aged}
http: {url: "$URL/shared", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
