# The platform's definition in the fixtures from version 10 on.
event_types:
  - {name: order.paid, description: An order was paid., example: {order: 1}}
  - {name: order.settled, description: Use order.paid., deprecated: true}
endpoint_defaults:
  http: {timeout: 10s}
  lane: {rate_per_second: 50}
namespace_defaults:
  quota: {destinations: 10}
portal: {name: Acme, accent_color: "#0a7d55"}
