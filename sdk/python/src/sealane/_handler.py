"""What a handler gets, and what it can raise."""

import json
from binascii import a2b_base64
from datetime import datetime, timedelta
from typing import Any

from ._errors import SealaneError


class Delivery:
    """An entry as a handler gets it. A handler may see the same entry more than once."""

    def __init__(self, fields: Any) -> None:
        self.entry_id: str = fields["entry_id"]
        self.event_id: str = fields.get("event_id", "")
        self.event_type: str = fields["event_type"]
        self.payload: bytes = a2b_base64(fields["payload"])
        self.versions: dict[str, bytes] = {name: a2b_base64(text) for name, text in fields.get("versions", {}).items()}
        """Under follow, the payload of each newer version of event_type. consume gets only one version."""
        self.withdrawn: bool = fields.get("withdrawn", False)
        """Under follow, the event is withdrawn. consume gets no such event."""
        self.content_type: str = fields["content_type"]
        self.ordering_key: str = fields["ordering_key"]
        self.origin_stream: str = fields["origin_stream"]
        self.attributes: dict[str, str] = fields["attributes"]
        self.traceparent: str = fields["traceparent"]
        self.tracestate: str = fields["tracestate"]
        self.message_id: str = fields["message_id"]
        self.generation: int = fields["generation"]
        self.attempt: int = fields["attempt"]
        self.redelivered: bool = fields["redelivered"]
        self.lease_ended = False
        """Becomes True once the handler should end, because another consumer may have the entry: the lease or the
        ownership is lost, or handler_timeout or stop_timeout has passed."""
        self._published_at: str = fields["published_at"]
        self._expire_at: str | None = fields.get("expire_at")

    @property
    def published_at(self) -> datetime:
        return datetime.fromisoformat(self._published_at)

    @property
    def expire_at(self) -> datetime | None:
        """As published. consume gets no entry after this time, but follow does."""
        return datetime.fromisoformat(self._expire_at) if self._expire_at else None

    def json(self) -> Any:
        """Parses the payload."""
        return json.loads(self.payload)

    def __repr__(self) -> str:
        return f"<Delivery {self.entry_id} {self.event_type!r}, {len(self.payload)} bytes>"


class Permanent(Exception):
    """Under consume, the message fails at once, without retries."""


class Skip(Exception):
    """Is logged, and the entry counts as handled."""


class RetryAfter(Exception):
    """Under consume, the retry waits for so many seconds, at most 30 days.

    It also takes a timedelta, and the text of a Retry-After header. With anything else the usual delay applies.
    """

    seconds: float | timedelta | str | None = None

    def __init__(self, seconds: float | timedelta | str | None, message: str = "") -> None:
        super().__init__(message)
        self.seconds = seconds


class NotHandled(Exception):
    """Under consume, gives the message back without using a retry.

    Without a delay in seconds it can be read again at once, so stop consuming too.
    """

    delay: float | timedelta | str | None = None

    def __init__(self, delay: float | timedelta | str | None = None) -> None:
        super().__init__("the entry was not handled")
        self.delay = delay


class HandlerTimeout(TimeoutError):
    """The error of a handler that has run for longer than handler_timeout."""


class HandlerError(SealaneError):
    """Says at which entry follow stopped. The next follow gets it again. __cause__ is the handler's exception."""

    entry_id: str
