# The endpoint that is switched off, in the fixtures from version 11 on.
name: dormant
subscribe: {stream: events, event_types: [notice]}
http: {url: "$URL/dormant", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
