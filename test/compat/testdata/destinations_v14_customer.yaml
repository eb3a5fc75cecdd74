# The endpoints of the customer with versions, delayed publishes and an erased user, in the fixtures from version 14 on.
name: oldest
subscribe: {stream: events, event_types: [order.paid]}
http: {url: "$URL/oldest", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: newest
subscribe: {stream: events, event_types: [order.paid], opt_in: [order.paid.v2]}
http: {url: "$URL/newest", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: covered
profile: none # a customer's endpoint would retry the rejection
subscribe: {stream: events, event_types: [notice]}
http: {url: "$URL/covered", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
---
name: personal
subscribe: {stream: events, event_types: [profile]}
http: {url: "$URL/personal", signing: {standard_webhooks: {secret: {encrypted: "$SECRET"}}}}
