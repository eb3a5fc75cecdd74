"""A member of a consumer group."""

import math
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from traceback import format_exception_only
from typing import Any, NamedTuple

from . import _errors as errors
from ._clock import monotonic
from ._errors import SealaneError
from ._handler import Delivery, NotHandled, Permanent, RetryAfter
from ._hooks import log
from ._invoke import Call, WrongHandler
from ._responses import for_receipts
from ._subscriber import FINAL, MAX_BATCH, TICK, Job, Options, Overdue, Subscriber, pause_if_early, renewal_timeout
from ._transport import LONGEST_PAUSE, Transport
from ._values import both_ends, check_range, seconds, wait_seconds

MAX_READS = 4
MAX_LEASES = 10_000
MAX_HELD_BYTES = 64 << 20
MAX_GROWN_BATCH = 250  # lets several fast members share the default max_in_flight
MAX_RETRY_DELAY = 30 * 24 * 3600
AHEAD_FOR = 0.1  # how much work a member leases ahead
LAST_RESULTS = 1.0  # how long an interrupted stop still waits
FILL_EVERY = 16  # with a long queue, the size of the next read is not worked out after every message
STALL_AFTER = 1.0  # a wait in the queue which shows that the handlers have become slower
# Results gather while these calls are under way, so batches grow with the load and no timer delays an ack. Nacks share
# a call only if their texts are equal, so they may use more.
ACK_CALLS = 2
NACK_CALLS = 32
LEASE_IS_GONE = ("LEASE_ENDED", "INVALID_RECEIPT")


class ConsumeOptions(Options, total=False):
    concurrency: int
    """Handlers at once, 1 to 10,000. Default: 1."""
    prefetch: int
    """Messages to lease beyond those, 0 to 10,000. Default: what the handlers finish in 100 ms."""


class Nack(NamedTuple):
    error: str = ""
    permanent: bool = False
    release: bool = False
    delay: str | None = None


RELEASED = Nack(release=True)


def _delay(given: object) -> str | None:
    duration = wait_seconds(given)
    if duration is None and given is not None:
        log.warning("a handler asked for a delay of %r, which is no number of seconds; it is ignored", given)
    return None if duration is None else f"{min(duration, MAX_RETRY_DELAY):.3f}s"


def _describe(error: BaseException, causes: int = 3) -> str:
    text = "".join(format_exception_only(error)).strip()
    if error.__cause__ is None or causes == 0:
        return text
    return f"{text}; caused by {_describe(error.__cause__, causes - 1)}"


class Lease:
    """One message that a member holds."""

    __slots__ = ("arrived", "delivery", "due", "ends", "entry_id", "handled", "length", "lost", "receipt", "size")

    def __init__(self, fields: Any, now: float) -> None:
        delivery = Delivery(fields)
        self.delivery: Delivery | None = delivery  # None once it has a result
        self.entry_id = delivery.entry_id
        self.size = len(delivery.payload)
        self.receipt: str = fields["receipt"]
        self.arrived = now
        self.lost = False
        self.handled = False  # its result is an ack or a failure
        self.renewed(now, seconds(fields.get("lease")))

    def renewed(self, at: float, length: float) -> None:
        self.length = length
        self.ends = at + length
        self.due = at + length / 3  # leaves time to find another node

    def lose(self) -> None:
        self.lost = True
        self.due = math.inf
        if self.delivery is not None:
            self.delivery.lease_ended = True


class Member(Subscriber):
    """One running consume. A lease moves from the queue to a handler and then to the results, and is extended until
    its result is confirmed.

    The lock guards all fields that change, and is never held across an await. Methods that are not coroutines need it.
    """

    kind = "stream"

    def __init__(
        self, transport: Transport, name: str, handler: Callable[[Delivery], object], options: ConsumeOptions
    ) -> None:
        super().__init__(transport, name, handler, options)
        self.concurrency = options.get("concurrency", 1)
        self.prefetch = options.get("prefetch")
        check_range("concurrency", self.concurrency, 1, MAX_LEASES)
        check_range("prefetch", self.prefetch, 0, MAX_LEASES)
        self.max_reads = min(MAX_READS, self.concurrency)
        self.lock = threading.Lock()
        self.ready = self.host.semaphore()  # wakes idle workers for queued messages, and all at the stop
        self.idle = 0  # workers that wait for it
        self.error: BaseException | None = None
        self.tasks = 0  # that make requests
        self.flush_by = math.inf

        self.leases: set[Lease] = set()
        self.queue: deque[Lease] = deque()
        self.returned: list[Lease] = []  # given back after a stall, and perhaps not confirmed yet
        self.handling = 0
        self.undecided = 0  # of those handlers, the ones that have not been abandoned
        self.held_bytes = 0
        self.reads = 0
        self.requested = 0  # the sum of the counts of those reads
        self.backlog = False  # the last read came back full
        self.mean = 0.0  # of recent handler calls
        self.samples = 0
        self.stalls = 0
        self.results: dict[Nack | None, list[Lease]] = {}  # not sent yet; None is an ack
        self.senders = 0

    async def serve(self) -> None:
        if not await self.load():
            return
        supervisor = Job(self, self.runtime, self.supervise())
        with self.lock:
            self.fill()
        if self.concurrency == 1:
            await self.guarded(self.work())  # a single handler stays in the caller's thread
        else:
            for _ in range(self.concurrency):
                self.host.spawn(self.guarded(self.work()))
        await self.guarded(supervisor.result())  # a KeyboardInterrupt during this wait begins the stop
        await supervisor.result()
        self.conclude()

    def conclude(self) -> None:
        if self.error is not None:
            raise self.error
        with self.lock:
            unconfirmed = sum(lease.handled for lease in self.leases)
        if unconfirmed:
            text = f"stop_timeout passed with {unconfirmed} results unconfirmed; their messages may be delivered again"
            raise SealaneError(text, errors.DEADLINE_EXCEEDED) from self.hooks.last_error

    def start(self, work: Coroutine[Any, Any, None]) -> None:
        async def counted() -> None:
            await self.guarded(work)
            with self.lock:
                self.tasks -= 1

        self.tasks += 1
        self.runtime.spawn(counted())

    async def guarded(self, work: Coroutine[Any, Any, None]) -> None:
        try:
            await work
        except Overdue:
            pass
        except BaseException as error:
            with self.lock:
                self.fail(error)

    def fail(self, error: BaseException) -> None:
        self.error = self.error or error
        self.stop(LAST_RESULTS if self.stopped and isinstance(error, KeyboardInterrupt) else math.inf)

    async def supervise(self) -> None:
        """Renews leases, notices a stall and late handlers, and leads the stop."""
        draining = False
        try:
            while not (draining and self.overdue()):
                await self.runtime.sleep(min(TICK, self.lease / 8, self.stop_timeout / 8))
                self.report_signal(self.handling)
                self.abandon_late_handlers()
                with self.lock:
                    now = monotonic()
                    if self.stopping() and not draining:
                        draining = True
                        self.give_back(keep=0)
                        self.ready.release(self.concurrency)
                    if draining and self.undecided == 0:
                        self.flush_by = min(self.flush_by, now + self.transport.timeout)
                        if self.tasks == 0:
                            return
                    free = self.concurrency - self.handling  # they wait only for a blocked event loop
                    if self.prefetch is None and len(self.queue) > free and now - self.queue[0].arrived >= STALL_AFTER:
                        self.samples = 0
                        self.stalls += 1
                        self.give_back(keep=free)
                    self.renew(now)
        finally:
            self.flush_by = 0

    def flush_is_over(self) -> bool:
        return monotonic() >= self.flush_by

    def sizes(self) -> tuple[int, int, int]:
        """Returns the largest read, how many messages may wait for a handler, and the least room worth a read."""
        if self.prefetch is not None:
            return self.batch, self.prefetch, min(self.batch, self.prefetch + 1)
        # At most the number of calls observed, so that a few quick calls do not lease a whole backlog.
        ahead = min(int(self.concurrency * AHEAD_FOR / (self.mean or 1e-9)), self.samples)
        batch = max(self.batch, min(ahead // 2, MAX_GROWN_BATCH)) if self.batch_may_grow else self.batch
        ahead = min(ahead, 2 * batch)
        return batch, ahead, min(batch, ahead // 2 + 1)

    def fill(self) -> None:
        """Starts reads. They overlap only under a backlog, and never for a single handler, which keeps the order."""
        while self.reads == 0 or (self.backlog and self.reads < self.max_reads):
            batch, ahead, least = self.sizes()
            expected = len(self.queue) + self.requested
            room = self.concurrency + ahead - self.handling - expected
            if room < least or self.held_bytes >= MAX_HELD_BYTES or len(self.leases) >= MAX_LEASES:
                return
            count = int(min(room, batch, self.remaining - expected))
            if count < 1 or self.stopping() or self.returning():
                return
            self.reads += 1
            self.requested += count
            self.start(self.fetch(count, self.stalls))

    async def fetch(self, count: int, stalls: int) -> None:
        """Makes one read and queues what it leased."""
        lost: list[str] = []
        begun = monotonic()
        held = bool(self.leases)  # a result that is still to come may make the next message of its key available
        block = self.block_for(self.definition.get("blocking_timeout_ms", 0) / 1000)
        try:
            answer = await self.read({"count": count}, block, lost, self.stopping)
        except SealaneError as error:
            if error.code in FINAL:
                raise
            answer = await self.release_lost(lost)
        if answer.get("owner_token"):  # the name now belongs to a subscription of another type
            self.check_type("event_store")
        if not answer.get("deliveries"):
            await pause_if_early(self.runtime, begun)
        now = monotonic()
        leases = [Lease(fields, now) for fields in answer.get("deliveries", ())]
        with self.lock:
            self.reads -= 1
            self.requested -= count
            self.backlog = len(leases) == count
            self.leases.update(leases)
            self.queue.extend(leases)
            for lease in leases:
                self.held_bytes += lease.size
            if waking := min(self.idle, len(leases)):
                self.idle -= waking
                self.ready.release(waking)
            if not held and not self.leases and self.reads == 0 and self.found_idle(begun):
                self.stopped = True
            if self.stopping() or self.returning():
                self.give_back(keep=0)
            elif stalls != self.stalls:  # the read was sized before a stall
                self.give_back(keep=self.concurrency + self.sizes()[1] - self.handling)
            self.fill()

    async def release_lost(self, lost: list[str]) -> Any:
        """Makes a last read at the stop, so that what failed reads leased need not wait for its lease to end."""
        end = monotonic() + self.transport.try_timeout
        try:
            return await self.read({"count": 1}, 0, lost, lambda: monotonic() >= end) if lost else {}
        except SealaneError:
            return {}

    def give_back(self, keep: int) -> None:
        """Returns all but the first messages of the queue to the group, which uses no retry."""
        surplus = [self.queue.pop() for _ in range(len(self.queue) - keep)]
        self.returned += surplus
        for lease in reversed(surplus):
            self.finish(lease, RELEASED)

    def returning(self) -> bool:
        """Whether a single handler must wait until the group has taken messages back, so as not to overtake them."""
        if self.returned:
            self.returned = [lease for lease in self.returned if lease in self.leases]
        return self.concurrency == 1 and bool(self.returned)

    async def work(self) -> None:
        """Runs one handler at a time until the stop."""
        while not self.stopping():
            with self.lock:
                taken = self.take()
            if taken is None:
                await self.ready.acquire()
                continue
            call, lease = taken
            error: BaseException | None = NotHandled()
            try:
                error = await self.invoker.invoke(call, lease)
            finally:
                nack = None if error is None or call.abandoned else self.nack_for(call, error)
                now = monotonic()
                with self.lock:
                    self.samples = min(self.samples + 1, MAX_LEASES)
                    self.mean += (now - call.begun - self.mean) / min(self.samples, 8)
                    self.handling -= 1
                    if error is not None and (isinstance(error, WrongHandler) or not isinstance(error, Exception)):
                        self.fail(error)
                    if call.abandoned:
                        self.fill()
                    else:
                        self.decide(lease, nack)
            if now >= self.invoker.yield_at:
                await self.invoker.share_loop()

    def take(self) -> tuple[Call, Lease] | None:
        """Takes the next message for a handler. Without one, the worker counts as idle."""
        while self.queue and not self.stopped:
            lease = self.queue.popleft()
            now = monotonic()
            if lease.lost or now >= lease.ends or lease.delivery is None:
                # Another consumer may have moved on to the next entry of this ordering key.
                self.finish(lease, RELEASED)
                continue
            self.handling += 1
            self.undecided += 1
            self.remaining -= 1
            if self.remaining == 0:
                self.stopped = True
            return Call(lease.delivery, now), lease
        self.idle += 1
        return None

    def abandon(self, call: Call, held: Lease, cause: BaseException) -> None:
        nack = self.nack_for(call, cause)
        with self.lock:
            self.decide(held, nack)

    def nack_for(self, call: Call, error: BaseException) -> Nack:
        if isinstance(error, NotHandled):
            return Nack(release=True, delay=_delay(error.delay))
        if isinstance(error, WrongHandler | KeyboardInterrupt):
            return RELEASED
        self.hooks.report(error, call.delivery)
        text = both_ends(_describe(error))
        if isinstance(error, RetryAfter):
            return Nack(text, delay=_delay(error.seconds))
        log.warning("%s: the handler failed for entry %s", self.name, call.delivery.entry_id, exc_info=error)
        return Nack(text, permanent=isinstance(error, Permanent))

    def decide(self, lease: Lease, nack: Nack | None) -> None:
        self.undecided -= 1
        lease.handled = nack is None or not nack.release
        self.finish(lease, nack)

    def finish(self, lease: Lease, nack: Nack | None) -> None:
        """Drops a lease's payload and queues its result."""
        lease.delivery = None
        self.held_bytes -= lease.size
        if nack in self.results:
            self.results[nack].append(lease)
        else:
            self.results[nack] = [lease]
            if self.senders < (ACK_CALLS if len(self.results) == 1 else NACK_CALLS):
                self.senders += 1
                self.start(self.send_results())
        if len(self.queue) < FILL_EVERY or len(self.queue) % FILL_EVERY == 0:
            self.fill()

    async def send_results(self) -> None:
        """Runs until no result waits."""
        while True:
            with self.lock:
                if not self.results:
                    self.senders -= 1
                    return
                nack = next(iter(self.results))
                batch = self.results.pop(nack)
                if len(batch) > MAX_BATCH:
                    self.results[nack] = batch[MAX_BATCH:]
                    del batch[MAX_BATCH:]
            try:
                await self.settle(nack, batch, self.transport.try_timeout)
            except SealaneError:
                with self.lock:  # in another task, so that a partition without a leader does not delay the others
                    self.start(self.resend(nack, batch))

    async def resend(self, nack: Nack | None, batch: list[Lease]) -> None:
        try:
            await self.retry(lambda timeout: self.settle(nack, batch, timeout), self.flush_is_over)
        except SealaneError as error:
            error.add_note("Results were not confirmed, so their messages may be delivered again.")
            raise

    async def settle(self, nack: Nack | None, batch: list[Lease], timeout: float) -> None:
        """Makes one call. If it raises, batch is left with the leases whose result must be sent again."""
        node = self.transport.nodes.current
        fields = {} if nack is None else {name: value for name, value in nack._asdict().items() if value}
        failed = await self.post_receipts("ack" if nack is None else "nack", batch, fields, timeout)
        late = [lease for lease, error in failed.items() if error.reason in LEASE_IS_GONE]
        if late:
            log.warning("%s: %d leases ended before their results arrived: %s", self.name, len(late), late[0].entry_id)
        for lease in late:
            del failed[lease]
        with self.lock:
            self.leases.difference_update([lease for lease in batch if lease not in failed])
            self.fill()
        batch[:] = failed
        if failed:
            self.transport.leave(node)
            raise failed[batch[0]]

    def renew(self, now: float) -> None:
        """Once a lease is due, extends all that are at least halfway there, so that one call serves many."""
        if self.flush_is_over() or not any(lease.due <= now for lease in self.leases):
            return
        by_length: dict[float, list[Lease]] = {}
        for lease in self.leases:
            if lease.due - lease.length / 6 <= now:
                lease.due = math.inf
                # A lease may have arrived partly used. Rounding lets such leases share a call.
                by_length.setdefault(max(math.floor(lease.length * 10) / 10, self.lease), []).append(lease)
        for length, due in by_length.items():
            for i in range(0, len(due), MAX_BATCH):
                self.start(self.extend(due[i : i + MAX_BATCH], length))

    async def extend(self, batch: list[Lease], length: float) -> None:
        """Makes one call. The next renew retries the leases that failed."""
        sent = monotonic()
        try:
            failed = await self.post_receipts("extend", batch, {"lease": f"{length:.3f}s"}, renewal_timeout(length))
        except SealaneError as error:
            if error.code in FINAL:
                with self.lock:
                    for lease in batch:
                        lease.lose()
                raise
            failed = dict.fromkeys(batch, error)
        with self.lock:
            for lease in batch:
                if lease not in failed:
                    lease.renewed(sent, length)
                elif failed[lease].reason in LEASE_IS_GONE:
                    lease.lose()
                else:
                    lease.due = monotonic() + min(length / 10, LONGEST_PAUSE)

    async def post_receipts(
        self, verb: str, batch: list[Lease], fields: dict[str, Any], timeout: float
    ) -> dict[Lease, SealaneError]:
        """Returns the failures. A response of 200 says nothing about a receipt: each has its own result."""
        body = {"receipts": [lease.receipt for lease in batch], **fields}
        try:
            answer = await self.post(verb, body, timeout, for_receipts(len(batch)))
        except SealaneError as error:
            if error.proxy_status != 413 or len(batch) == 1:
                raise
            half = len(batch) // 2
            failed = await self.post_receipts(verb, batch[:half], fields, timeout)
            return failed | await self.post_receipts(verb, batch[half:], fields, timeout)
        results = zip(batch, answer["results"], strict=True)
        failed = {lease: errors.from_status(r.get("error")) for lease, r in results if not r["ok"]}
        if failed:
            self.hooks.report(next(iter(failed.values())), None)
        return failed
