"""The two clients. Their other methods are generated, in _api.py."""

import asyncio
import dataclasses
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext
from typing import Any, Unpack, cast, overload

from . import _errors as errors
from . import types
from ._api import GET_OPERATION, Api, AsyncApi
from ._clock import monotonic
from ._consume import ConsumeOptions, Member
from ._errors import SealaneError
from ._follow import Follower, FollowOptions
from ._handler import Delivery
from ._runtime import Tasks, run_blocking
from ._signals import interruptible, stop_on_signal
from ._subscriber import Options, Subscriber
from ._transport import Transport
from ._write import PUBLISH, SUBMIT, Accepted, Answers, Published, Writer

Handler = Callable[[Delivery], object]
Messages = Iterable[types.SubmitRequest]
Entries = Iterable[types.PublishRequest]


class Client(Api):
    """A blocking client for one cluster. Threads may share it, and the children of a fork may go on using it."""

    def submit(self, **message: Unpack[types.SubmitRequest]) -> Accepted:
        """Submits a message to a destination, or raises NotAccepted or MaybeAccepted.

        While no try has a definite answer, it tries other nodes with the same key, until the timeout.
        """
        return run_blocking(Writer(self._transport, SUBMIT).one(message))

    @overload
    def submit_batch(self, messages: Messages) -> list[Accepted]: ...
    @overload
    def submit_batch(self, messages: Messages, *, return_exceptions: bool) -> Answers[Accepted]: ...
    def submit_batch(self, messages: Messages, *, return_exceptions: bool = False) -> list[Any]:
        """Returns the answer of each message, in order. The accepted ones of an ordering key keep their order.

        Unless all are accepted, it raises a BatchError that has the answers. With return_exceptions, it returns them.
        """
        return run_blocking(Writer(self._transport, SUBMIT).batch(messages, return_exceptions))

    def publish(self, **entry: Unpack[types.PublishRequest]) -> Published:
        """Appends an entry to a stream, with the retries and errors of submit."""
        return run_blocking(Writer(self._transport, PUBLISH).one(entry))

    @overload
    def publish_batch(self, entries: Entries) -> list[Published]: ...
    @overload
    def publish_batch(self, entries: Entries, *, return_exceptions: bool) -> Answers[Published]: ...
    def publish_batch(self, entries: Entries, *, return_exceptions: bool = False) -> list[Any]:
        """Appends entries to streams, with the answers and errors of submit_batch."""
        return run_blocking(Writer(self._transport, PUBLISH).batch(entries, return_exceptions))

    def consume(self, subscription: str, handler: Handler, **options: Unpack[ConsumeOptions]) -> None:
        """Runs a handler as a member of a consumer group. A return acknowledges the message; an exception nacks it.

        It extends its leases and outlasts node failures. It returns after a clean stop: by the stop event or, in the
        main thread and without that option, by SIGINT or SIGTERM. With a concurrency above 1, handlers run in threads.
        """
        _check_options(options, ConsumeOptions)
        _run_until_signal(Member(self._transport, subscription, handler, options), options)

    def follow(self, subscription: str, handler: Handler, **options: Unpack[FollowOptions]) -> None:
        """Runs a handler as the owner of an event_store subscription: one entry at a time, from the stored position.

        An exception of the handler stops it before that entry, with a HandlerError. It stops as consume does.
        """
        _check_options(options, FollowOptions)
        _run_until_signal(Follower(self._transport, subscription, handler, options), options)

    def wait_operation(self, operation_id: str, timeout: float | None = None) -> types.Operation:
        """Returns an operation once it has ended, also if it was rejected or cancelled: look at its state."""
        return run_blocking(_wait_operation(self._transport, operation_id, timeout))


class AsyncClient(AsyncApi):
    """The same client for asyncio. A cancelled write may have taken effect, so give it a key or an ID of your own."""

    async def submit(self, **message: Unpack[types.SubmitRequest]) -> Accepted:
        """See Client.submit."""
        return await Writer(self._transport, SUBMIT).one(message)

    @overload
    async def submit_batch(self, messages: Messages) -> list[Accepted]: ...
    @overload
    async def submit_batch(self, messages: Messages, *, return_exceptions: bool) -> Answers[Accepted]: ...
    async def submit_batch(self, messages: Messages, *, return_exceptions: bool = False) -> list[Any]:
        """See Client.submit_batch."""
        return await Writer(self._transport, SUBMIT).batch(messages, return_exceptions)

    async def publish(self, **entry: Unpack[types.PublishRequest]) -> Published:
        """See Client.publish."""
        return await Writer(self._transport, PUBLISH).one(entry)

    @overload
    async def publish_batch(self, entries: Entries) -> list[Published]: ...
    @overload
    async def publish_batch(self, entries: Entries, *, return_exceptions: bool) -> Answers[Published]: ...
    async def publish_batch(self, entries: Entries, *, return_exceptions: bool = False) -> list[Any]:
        """See Client.publish_batch."""
        return await Writer(self._transport, PUBLISH).batch(entries, return_exceptions)

    async def consume(self, subscription: str, handler: Handler, **options: Unpack[ConsumeOptions]) -> None:
        """See Client.consume. Cancelling it is a clean stop too; cancelling it again interrupts the handlers."""
        _check_options(options, ConsumeOptions)
        await self._run_until_cancelled(lambda transport: Member(transport, subscription, handler, options))

    async def follow(self, subscription: str, handler: Handler, **options: Unpack[FollowOptions]) -> None:
        """See Client.follow. Cancelling it is a clean stop too; cancelling it again interrupts the handler."""
        _check_options(options, FollowOptions)
        await self._run_until_cancelled(lambda transport: Follower(transport, subscription, handler, options))

    async def wait_operation(self, operation_id: str, timeout: float | None = None) -> types.Operation:
        """See Client.wait_operation."""
        return await _wait_operation(self._transport, operation_id, timeout)

    async def _run_until_cancelled(self, make: Callable[[Transport], Subscriber]) -> None:
        runtime = Tasks(self._connections)
        subscriber = make(dataclasses.replace(self._transport, runtime=runtime))
        running = asyncio.create_task(subscriber.run(apart=True))
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError:
            subscriber.stop()
            await asyncio.shield(running)
            raise
        finally:
            for task in (running, *runtime.tasks):
                task.cancel()


def _check_options(options: Mapping[str, object], known: Any) -> None:
    if unknown := options.keys() - known.__annotations__.keys():
        raise TypeError(f"unknown option {min(unknown)}")
    for name in ("concurrency", "prefetch", "batch_size"):
        if not isinstance(options.get(name), int | None):
            raise TypeError(f"{name} is {options[name]!r}, want an int")


def _run_until_signal(subscriber: Subscriber, options: Options) -> None:
    def stop() -> None:
        subscriber.signal_unreported = True
        subscriber.stop()

    if threading.current_thread() is not threading.main_thread():
        # No signal interrupts a handler here. But it may need this thread's state, so it moves only on request.
        run_blocking(subscriber.run(apart="stop_timeout" in options))
        return
    invoker = subscriber.invoker
    catches = subscriber.stop_event is None
    with stop_on_signal(stop) if catches else nullcontext(), interruptible(invoker.raise_if_abandoned) as signal_main:
        if options.get("concurrency", 1) == 1:
            invoker.signal_main = signal_main
        run_blocking(subscriber.run(apart=False))


async def _wait_operation(transport: Transport, operation_id: str, timeout: float | None) -> types.Operation:
    begun = monotonic()
    while True:
        operation = cast(types.Operation, await transport.call(GET_OPERATION, [operation_id], {}))
        if operation["state"] not in ("REGISTERED", "APPLYING"):
            return operation
        waited = monotonic() - begun
        if timeout is not None and waited >= timeout:
            raise SealaneError(f"operation {operation_id} is still {operation['state']}", errors.DEADLINE_EXCEEDED)
        await transport.runtime.sleep(min(0.05 + waited / 4, 1))
