"""Time that stays right while the wall clock is wrong, or frozen by a test."""

import functools
import time
from collections.abc import Callable
from datetime import UTC, datetime

from ._values import timestamp

# freezegun stops time.monotonic too, so that no timeout would end. It leaves clock_gettime alone.
monotonic: Callable[[], float] = (
    functools.partial(time.clock_gettime, time.CLOCK_MONOTONIC) if hasattr(time, "clock_gettime") else time.monotonic
)


class ServerClock:
    """The cluster's time. It is taken to be the wall clock's until a node says otherwise."""

    def __init__(self) -> None:
        self.offset: float | None = None  # from the monotonic clock

    def set(self, now: datetime) -> None:
        self.offset = now.timestamp() - monotonic()

    def after(self, seconds: float) -> str:
        now = time.time() if self.offset is None else monotonic() + self.offset
        return timestamp(datetime.fromtimestamp(now + seconds, UTC))
