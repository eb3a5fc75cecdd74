"""Client for Sealane. Start with Client, or with AsyncClient under asyncio."""

from . import outbox, types
from ._client import AsyncClient, Client
from ._errors import BatchError, MaybeAccepted, NotAccepted, SealaneError, Violation
from ._handler import Delivery, HandlerError, HandlerTimeout, NotHandled, Permanent, RetryAfter, Skip
from ._hooks import Health
from ._tables import Reason, with_numbers
from ._values import new_key
from ._version import __version__
from ._write import Accepted, Published

__all__ = [
    "Accepted",
    "AsyncClient",
    "BatchError",
    "Client",
    "Delivery",
    "HandlerError",
    "HandlerTimeout",
    "Health",
    "MaybeAccepted",
    "NotAccepted",
    "NotHandled",
    "Permanent",
    "Published",
    "Reason",
    "RetryAfter",
    "SealaneError",
    "Skip",
    "Violation",
    "__version__",
    "new_key",
    "outbox",
    "types",
    "with_numbers",
]
