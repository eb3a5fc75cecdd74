"""Publishes, and describes the answer as an event of ../driver_test.go."""

import os

import sealane


def publish(client: sealane.Client, stream: str, payload: str) -> dict[str, object]:
    """A payload that begins with "bad" is refused, so that answers of both kinds could be mixed up."""
    event: dict[str, object] = {"payload": payload, "key": str(os.getpid())}
    ordering_key = "k" * 256 if payload.startswith("bad") else ""
    try:
        entry = client.publish(stream=stream, payload=payload, ordering_key=ordering_key)
    except sealane.NotAccepted as error:
        return event | {"event": "refused", "message": str(error)}
    except sealane.MaybeAccepted as error:
        return event | {"event": "maybe", "message": str(error)}
    return event | {"event": "accepted", "id": entry.entry_id}
