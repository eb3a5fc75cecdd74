"""Turns the first SIGINT or SIGTERM into a clean stop, and interrupts a handler in the main thread."""

import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

_replaced: dict[int, Any] = {}  # the program's own handlers, while ours are in their place
_forking = threading.local()


def _restore() -> None:
    for number, handler in list(_replaced.items()):
        signal.signal(number, handler)
    _replaced.clear()


@contextmanager
def stop_on_signal(stop: Callable[[], None]) -> Iterator[None]:
    """Only the main thread may use it."""
    outer = dict(_replaced)  # not empty if a handler itself consumes
    previous: dict[int, Any] = {}
    pid = os.getpid()

    def first(number: int, _: object) -> None:
        stop()
        leave()  # a second signal has its usual effect
        if os.getpid() != pid:  # the child of a fork that ran no hooks
            signal.raise_signal(number)

    def leave() -> None:
        for number, handler in previous.items():
            signal.signal(number, handler)
        if not outer:
            _replaced.clear()

    for number in (signal.SIGINT, signal.SIGTERM):
        if signal.getsignal(number) not in (signal.SIG_IGN, None):
            previous[number] = signal.signal(number, first)
            _replaced.setdefault(number, previous[number])
    try:
        yield
    finally:
        leave()


@contextmanager
def interruptible(check: Callable[[], None]) -> Iterator[Callable[[], None] | None]:
    """Yields a function with which any thread has the main thread run check, even out of a blocking system call.

    Only the main thread may use it. It takes SIGURG, which is ignored by default, unless the program handles that;
    then it yields None.
    """
    monkey = sys.modules.get("gevent.monkey")
    if monkey is not None and monkey.is_module_patched("threading"):
        yield _interrupter_of_greenlet(check)
        return
    if not hasattr(signal, "SIGURG") or signal.getsignal(signal.SIGURG) != signal.SIG_DFL:
        yield None
        return
    signal.signal(signal.SIGURG, lambda *_: check())
    try:
        yield lambda: os.kill(os.getpid(), signal.SIGURG)
    finally:
        signal.signal(signal.SIGURG, signal.SIG_DFL)


def _interrupter_of_greenlet(check: Callable[[], None]) -> Callable[[], None]:
    """Under gevent all threads are greenlets of the main one, so a signal would interrupt its own sender."""
    gevent = sys.modules["gevent"]
    caller = gevent.getcurrent()

    def in_hub() -> None:
        try:
            check()
        except BaseException as error:
            caller.throw(error)

    return lambda: gevent.get_hub().loop.run_callback(in_hub)


def _before_fork() -> None:
    # A signal that reached the child before it has restored the handlers would be lost.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_replaced)) if _replaced else None


def _after_fork() -> None:
    if (mask := getattr(_forking, "mask", None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _in_child() -> None:
    """A child, such as a worker of multiprocessing, has no consumer to stop, and would ignore the signals."""
    _restore()
    _after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_in_child)
