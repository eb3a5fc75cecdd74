"""Submits and publishes: their retries, and the three answers."""

import math
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from . import _errors as errors
from ._errors import BatchError, MaybeAccepted, NotAccepted, SealaneError
from ._responses import one_result_each
from ._tracing import trace_fields, traced
from ._transport import Pace, Transport
from ._values import encode_message, new_key, timestamp, to_json

SUBMIT_BY = 300.0  # leaves room for clocks that differ between client and node
MAX_ITEMS = 1000
MAX_BYTES = 4 << 20
MAX_MOVES = 3  # of the submit_by of one item, so that nodes whose clocks disagree cause no endless loop

# A shard decides these refusals after it has looked up the key, so they also settle earlier tries with that key. Every
# other refusal concerns only its own try.
DECIDED_AT_APPLY = frozenset(
    {
        "IDEMPOTENCY_CONFLICT",
        "SUBMIT_BY_PASSED",
        "INVALID_DELIVERY_WINDOW",
        "ORDERING_KEY_NOT_SUPPORTED",
        "LANE_CLOSED",
        "SWITCHED_OFF",
        "LANE_BACKLOG_FULL",
        "STREAM_FULL",
    }
)


@dataclass(frozen=True, slots=True)
class Accepted:
    """A message is durable, and Sealane is responsible for it."""

    message_id: str
    generation: int
    position: str
    deduplicated: bool
    idempotency_key: str
    state: str = ""
    """If deduplicated, the message's state now. A repeated submit does not send one that is CANCELLED, for example."""


@dataclass(frozen=True, slots=True)
class Published:
    """An entry is durable."""

    entry_id: str
    event_id: str
    position: str
    deduplicated: bool
    idempotency_key: str
    warnings: tuple[str, ...] = ()
    """What is probably unintended, such as an event type that the platform's catalog lacks."""
    message_id: str = ""
    """Of a delayed publish, which has no entry_id yet. trace, cancel and reschedule take this or event_id."""


type Answers[A] = list[A | NotAccepted | MaybeAccepted]


@dataclass(frozen=True)
class Kind[A: (Accepted, Published)]:
    """All that differs between submits and publishes."""

    items: str
    target: str
    success: str
    fields: frozenset[str]  # that answer needs
    answer: Callable[[Any, str], A]

    def is_success(self, result: Any) -> bool:
        success = result.get(self.success)
        if success and not success.keys() >= self.fields:
            raise ValueError("a field is missing")
        if success and not isinstance(success.get("warnings", []), list):
            raise ValueError("the warnings are not a list")
        return bool(success)


SUBMIT: Kind[Accepted] = Kind(
    "messages",
    "destination",
    "submitted",
    frozenset({"message_id", "generation", "position", "deduplicated"}),
    lambda r, key: Accepted(
        r["message_id"], r["generation"], r["position"], r["deduplicated"], key, r.get("state", "")
    ),
)
PUBLISH: Kind[Published] = Kind(
    "entries",
    "stream",
    "published",
    frozenset({"entry_id", "position", "deduplicated"}),
    lambda r, key: Published(
        r["entry_id"],
        r.get("event_id", ""),
        r["position"],
        r["deduplicated"],
        key,
        tuple(r.get("warnings", ())),
        r.get("message_id", ""),
    ),
)


class Item:
    """One message, and what its tries have shown so far."""

    __slots__ = ("chosen", "last", "maybe", "moves", "request", "response", "size")

    def __init__(self, fields: Mapping[str, Any]) -> None:
        self.request = request = encode_message(fields)
        self.size = len(request["payload"])
        if "versions" in request:
            self.size += sum(map(len, request["versions"].values()))
        request["idempotency_key"] = request.get("idempotency_key") or new_key()
        for name in ("submit_by", "deliver_at", "expire_at", "created_at"):
            if isinstance(request.get(name), datetime):
                request[name] = timestamp(request[name])
        self.chosen = not request.get("submit_by")  # submit_by is the client's choice
        self.moves = 0
        self.maybe = False  # a try ended without a verdict, and nothing has settled it since
        self.last: SealaneError | None = None
        self.response: object = None

    def take(self, error: SealaneError) -> bool:
        """Records the error of a try, and returns whether another try is worthwhile."""
        self.last = errors.better(self.last, error)
        if not error.no_effect:
            self.maybe = True
            return error.code not in errors.HOPELESS
        if error.reason in DECIDED_AT_APPLY:
            self.maybe = False
            return False
        return error.code in errors.TRANSIENT or error.code == errors.ABORTED

    def failure(self) -> NotAccepted | MaybeAccepted:
        error = MaybeAccepted("") if self.maybe else NotAccepted("")
        vars(error).update(vars(self.last), no_effect=not self.maybe)
        error.args = (error.message,)
        error.__cause__ = self.last and self.last.__cause__
        if isinstance(error, MaybeAccepted):
            error.idempotency_key = self.request["idempotency_key"]
            error.submit_by = self.request["submit_by"]
        return error


def _chunks(items: list[Item]) -> Iterator[list[Item]]:
    # A node may refuse a submit_by that the client chose and accept the caller's, which would then overtake it.
    chunk: list[Item] = []
    size = 0
    for item in items:
        size += item.size
        if chunk and (len(chunk) == MAX_ITEMS or size > MAX_BYTES or (chunk[-1].chosen and not item.chosen)):
            yield chunk
            chunk = []
            size = item.size
        chunk.append(item)
    if chunk:
        yield chunk


def _split(items: list[Item], max_bytes: float) -> list[list[Item]]:
    """Splits a chunk for a proxy with a limit. It encodes every item, which is too slow to do without need."""
    if max_bytes == math.inf:
        return [items]
    parts: list[list[Item]] = []
    size = math.inf
    for item in items:
        more = len(to_json(item.request))
        size += more
        if size > max_bytes:
            parts.append([])
            size = more
        parts[-1].append(item)
    return parts


def _window(refusal: SealaneError) -> float:
    """Reads the idempotency window that a refusal names, such as 1h30m0s. Returns infinity without one."""
    units = {"h": 3600, "m": 60, "s": 1}
    parts = re.findall(r"(\d+(?:\.\d+)?)([hms])", refusal.metadata.get("idempotency_window", ""))
    return sum(float(number) * units[unit] for number, unit in parts) or math.inf


class Writer[A: (Accepted, Published)]:
    """Sends one request at a time, and repeats what is open in it before the next.

    That keeps the order of each key, because a node that cannot propose an item refuses the later ones of its key in
    the same request.
    """

    def __init__(self, transport: Transport, kind: Kind[A]) -> None:
        self.transport = transport
        self.nodes = transport.nodes
        self.kind: Kind[A] = kind
        self.ahead = max(SUBMIT_BY, transport.timeout)  # how far submit_by usually is from now

    async def one(self, fields: Mapping[str, Any]) -> A:
        [answer] = await self.many([fields])
        if isinstance(answer, SealaneError):
            raise answer
        return answer

    async def batch(self, requests: Iterable[Mapping[str, Any]], return_exceptions: bool) -> Answers[A]:
        answers = await self.many(requests)
        failed = [answer for answer in answers if isinstance(answer, SealaneError)]
        if failed and not return_exceptions:
            error = BatchError(f"{len(failed)} of {len(answers)} {self.kind.items} failed; the first: {failed[0]}")
            error.results = answers
            raise error from failed[0]
        return answers

    async def many(self, requests: Iterable[Mapping[str, Any]]) -> Answers[A]:
        trace = trace_fields()
        items = [Item(traced(fields, trace)) for fields in requests]
        chunks = list(_chunks(items))
        for chunk in chunks[1:]:  # a value that cannot be encoded must raise before anything is sent
            to_json([item.request | {"payload": "", "versions": None} for item in chunk])
        await self._send_each(chunks)
        answer = self.kind.answer
        return [answer(i.response, i.request["idempotency_key"]) if i.response else i.failure() for i in items]

    async def _send_each(self, chunks: list[list[Item]]) -> SealaneError | None:
        outage = None
        for chunk in chunks:
            if outage is None:
                outage = await self._send(chunk)
            else:
                for item in chunk:
                    item.last = outage
        return outage

    async def _send(self, chunk: list[Item]) -> SealaneError | None:
        """Returns the last error if the time ran out without one answer, so that further chunks need not wait too."""
        usual = self.nodes.clock.after(self.ahead)
        for item in chunk:
            if item.chosen and not item.maybe:
                item.request["submit_by"] = self._submit_by(item) if self.nodes.windows else usual
        pace = Pace(self.transport, self.transport.timeout)
        waiting = chunk
        while waiting:
            parts = _split(waiting, self.nodes.max_batch_bytes)
            if len(parts) > 1:
                return await self._send_each(parts)
            waiting, error = await self._try(waiting, pace)
            if waiting and error is not None and not await pace.again(error):
                for item in waiting:
                    item.last = item.last or error
                return error if len(waiting) == len(chunk) else None
        return None

    async def _try(self, items: list[Item], pace: Pace) -> tuple[list[Item], SealaneError | None]:
        """Returns the items to send again, and the error to pause for. Without one, the request has been corrected."""
        kind = self.kind
        body = {kind.items: [item.request for item in items]}
        fits = one_result_each(len(items), kind.is_success)
        try:
            with await pace.turn():
                node = self.nodes.current
                answer = await self.transport.once("POST", f"/v1/{kind.items}:batch", body, pace.try_timeout(), fits)
        except SealaneError as error:
            if error.proxy_status == 413 and len(items) > 1:
                self.nodes.max_batch_bytes = min(self.nodes.max_batch_bytes, len(to_json(body)) // 2)
                return items, None
            return [item for item in items if item.take(error)], items[0].last
        again = []
        pause_for = None
        for item, result in zip(items, answer["results"], strict=True):
            item.response = result.get(kind.success)
            if item.response:
                continue
            refusal = errors.from_status(result.get("error"))
            if item.take(refusal):
                again.append(item)
                pause_for = pause_for or item.last
                self.transport.leave(node)
            elif self._move_submit_by(item, refusal):
                again.append(item)
        return again, pause_for

    def _target(self, item: Item) -> tuple[str, str, str]:
        return self.transport.namespace, self.kind.target, str(item.request.get(self.kind.target))

    def _submit_by(self, item: Item) -> str:
        return self.nodes.clock.after(min(self.ahead, self.nodes.windows.get(self._target(item), math.inf) / 2))

    def _move_submit_by(self, item: Item, refusal: SealaneError) -> bool:
        """Corrects a submit_by that a wrong clock or a short idempotency window has spoilt, if that is safe."""
        if not item.chosen or (refusal.field != "submit_by" and refusal.reason != "SUBMIT_BY_PASSED"):
            return False
        with suppress(ValueError):  # without a time, a short window can still be met
            self.nodes.clock.set(datetime.fromisoformat(refusal.metadata.get("server_time", "")))
        window = _window(refusal)
        if self.transport.timeout <= window / 2 < self.ahead:
            self.nodes.windows[self._target(item)] = window
        elif window <= self.ahead:
            return False  # the retries could outlast the key
        if item.maybe or item.moves == MAX_MOVES:
            return False
        item.moves += 1
        item.last = None  # the refusal would hide why later tries fail
        item.request["submit_by"] = self._submit_by(item)
        return True
