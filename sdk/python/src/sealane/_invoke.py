"""Runs a handler, and interrupts one that a worker has abandoned."""

import asyncio
import inspect
import math
from collections.abc import Callable
from types import CoroutineType

from ._clock import monotonic
from ._handler import Delivery, Skip
from ._hooks import log
from ._process import current_process, exit_child
from ._runtime import Runtime, Tasks, call_on_loop

YIELD_EVERY = 0.01
SIGNAL_EVERY = 0.05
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
        self.abandoned = False  # the handler has returned, but the worker had settled the entry before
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
        self.host = host
        self.loop = asyncio.get_running_loop() if isinstance(host, Tasks) else None
        self.process = current_process()
        self.yield_at = math.inf if self.loop is None else 0.0  # when share_loop is due
        self.running: dict[Call, object] = {}  # whoever removes a call, which is atomic, decides its result
        self.inline: Call | None = None  # runs in the main thread
        self.signal_main: Callable[[], None] | None = None  # has the main thread run raise_if_abandoned

    async def share_loop(self) -> None:
        """Handlers that never await must leave time for the program's other tasks, and for its signals."""
        await asyncio.sleep(0)
        self.yield_at = monotonic() + YIELD_EVERY

    async def invoke(self, call: Call, held: object) -> BaseException | None:
        """Returns the handler's exception, or None if the entry needs nothing more. See also call.abandoned."""
        self.running[call] = held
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
        call.abandoned = self.running.pop(call, None) is None
        return None if error is None else self._judge(call, error)

    def _judge(self, call: Call, error: BaseException) -> BaseException | None:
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
            if self.signal_main is not None:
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
        call.task = task = asyncio.current_task(self.loop)
        try:
            result = self.handler(call.delivery)
            if type(result) is CoroutineType or inspect.isawaitable(result):
                result = await result
                while type(result) is CoroutineType:  # the handler returned a call that it did not await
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
        elif self.signal_main is not None:
            call.cancelled = True
            self.host.spawn(self._signal_until_return(call, self.signal_main))

    async def _signal_until_return(self, call: Call, signal_main: Callable[[], None]) -> None:
        """One signal is not enough: it does not end a wait that begins just after it, or if another thread gets it."""
        while not call.abandoned and call.cancelled:
            signal_main()
            await self.host.sleep(SIGNAL_EVERY)

    def raise_if_abandoned(self) -> None:
        if self.inline is not None and self.inline.cancelled:
            self.inline.cancelled = False  # once, so that the handler can clean up
            self.inline = None
            raise Interrupted


def _check_result(result: object) -> None:
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise WrongHandler(NO_GENERATOR)
