# The destinations that the fixtures have from version 14 on.
name: written
# These values were the defaults before version 14, so only the record of written fields keeps them in force.
http: {url: "$URL/former", webhook_id: generation, signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
follow_newest: false
retry: {lifetime: 72h}
dead_letter: {retention: 720h}
---
name: chat
http: {url: "$URL/chat", format: slack}
