"""Runs a handler, and interrupts one that a worker has abandoned."""

import asyncio
import inspect
import threading
from collections.abc import Callable

from ._clock import monotonic
from ._handler import Delivery, Skip
from ._hooks import log
from ._process import current_process, exit_child
from ._runtime import Runtime, Tasks, call_on_loop

YIELD_EVERY = 0.01
NO_GENERATOR = "a handler cannot be a generator or return one, because its body would never run"


class WrongHandler(TypeError):
    """The handler cannot be run at all."""


class Interrupted(BaseException):
    """Ends a handler in the main thread. It is no Exception, so that the handler's own retry loops let it pass."""


class Call:
    """One run of a handler."""

    __slots__ = ("abandoned", "begun", "cancelled", "cause", "delivery", "task")

    def __init__(self, delivery: Delivery, begun: float) -> None:
        self.delivery = delivery
        self.begun = begun
        self.abandoned = False  # the worker has settled the entry without waiting for the handler
        self.cause: BaseException | None = None  # of that
        self.task: asyncio.Task[object] | None = None  # while the handler is being awaited
        self.cancelled = False

    def cancel(self) -> None:
        if self.task is not None:
            self.cancelled = self.task.cancel()


class Invoker:
    def __init__(self, name: str, handler: Callable[[Delivery], object], host: Runtime) -> None:
        if not callable(handler):
            raise WrongHandler(f"the handler is {handler!r}, want a function")
        if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
            raise WrongHandler(NO_GENERATOR)
        self.name = name
        self.handler = handler
        self.loop = asyncio.get_running_loop() if isinstance(host, Tasks) else None
        self.process = current_process()
        self.yielded = monotonic()
        self.thread = threading.get_ident()
        self.inline: Call | None = None  # runs in that thread
        self.signal_main: Callable[[], None] = lambda: None  # has the main thread run raise_if_abandoned

    async def share_loop(self) -> None:
        """Handlers that never await must leave time for the program's other tasks, and for its signals."""
        if self.loop is not None and monotonic() - self.yielded > YIELD_EVERY:
            await asyncio.sleep(0)
            self.yielded = monotonic()

    async def invoke(self, call: Call) -> BaseException | None:
        """Returns the handler's exception. None means that the entry needs nothing more."""
        error = None
        try:
            if self.loop is None:
                self._call_blocking(call)
            else:
                await self._call_on_loop(call)
        except BaseException as raised:
            error = raised
        if current_process() != self.process:
            exit_child(error)
        if isinstance(error, Skip):
            log.warning("%s: entry %s skipped: %s", self.name, call.delivery.entry_id, error)
        if isinstance(error, Skip | Interrupted):
            return None
        if isinstance(error, asyncio.CancelledError):
            task = asyncio.current_task() if self.loop else None
            if task is not None and task.cancelling():
                raise error
            return RuntimeError(f"something that the handler awaited was cancelled: {error!r}")
        return error

    def _call_blocking(self, call: Call) -> None:
        try:
            if threading.get_ident() == self.thread:
                self.inline = call
            result = self.handler(call.delivery)
        finally:
            self.inline = None
        if result is None:
            return
        if inspect.iscoroutine(result):
            result.close()
        if inspect.isawaitable(result):
            raise WrongHandler("an async handler needs AsyncClient")
        _check_result(result)

    async def _call_on_loop(self, call: Call) -> None:
        call.task = task = asyncio.current_task()
        try:
            result = self.handler(call.delivery)
            if result is not None and inspect.isawaitable(result):
                result = await result
                while inspect.iscoroutine(result):  # the handler returned a call that it did not await
                    result = await result
        finally:
            call.task = None
            if call.cancelled and task is not None:
                task.uncancel()
        if result is not None:
            _check_result(result)

    def interrupt(self, call: Call) -> None:
        """Any thread may call it. Python cannot interrupt threads other than the main one."""
        if self.loop is not None:
            call_on_loop(self.loop, call.cancel)
        elif call is self.inline:
            call.cancelled = True
            self.signal_main()

    def raise_if_abandoned(self) -> None:
        if self.inline is not None and self.inline.cancelled:
            self.inline = None
            raise Interrupted


def _check_result(result: object) -> None:
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise WrongHandler(NO_GENERATOR)
