# The endpoints of the paused customer and of the deleted one, in the fixtures from version 13 on.
name: own
subscribe: {stream: events, event_types: [notice]}
# The timeout equals the platform's default, so only set_by_endpoint shows that the endpoint has set it.
http: {url: "$URL/own", timeout: 10s, signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: inheriting
subscribe: {stream: events, event_types: [mistake]}
http: {url: "$URL/inheriting", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: recovered
http: {url: "$URL/recovered", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
