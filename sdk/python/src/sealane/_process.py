"""Tells a child of a fork from its parent."""

import os
import sys
import traceback
from contextlib import suppress
from typing import NoReturn

Process = tuple[int, int]

_forks = 0


def _count_fork() -> None:
    global _forks
    _forks += 1


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_count_fork)


def current_process() -> Process:
    """The ID shows a fork that C code made without Python's hooks. The count shows a child with an ancestor's ID."""
    return os.getpid(), _forks


def exit_child(error: BaseException | None) -> NoReturn:
    """Ends a child that a handler forked and that has left the handler. The worker around it is the parent's."""
    status = 0
    if isinstance(error, SystemExit) and isinstance(error.code, int | None):
        status = error.code or 0
    elif error is not None:
        traceback.print_exception(error)
        status = 1
    with suppress(Exception):
        sys.stdout.flush()
        sys.stderr.flush()
    os._exit(status)
