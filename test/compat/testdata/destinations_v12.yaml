# The destinations that the fixtures have from version 12 on.
name: limited
http: {url: "$URL/limited", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
retry: {initial_backoff: 10ms, max_backoff: 10ms}
circuit: {open_for: 10ms, max_open_for: 10ms}
---
name: lapsing
http: {url: "$URL/lapsing", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
dead_letter: {export: {stream: lapsed, include_expired: true}}
---
name: lapsing-held
http: {url: "$URL/lapsing", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
dead_letter: {export: {destination: archive, include_expired: true}}
