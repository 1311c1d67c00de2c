"""SIGTERM and SIGINT. A process has only one handler for each signal, so all its workers share it."""

import asyncio
import contextlib
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

_listeners: list[Callable[[], object]] = []
_previous: dict[int, Any] = {}
_received: list[int] = []


def _notify(number: int, _frame: object) -> None:
    _restore()  # a second signal has its usual effect
    _received.append(number)
    for listener in _listeners:
        listener()


def _restore() -> None:
    for number, handler in _previous.items():
        if signal.getsignal(number) is _notify:
            signal.signal(number, handler or signal.SIG_DFL)


def _forward(number: int) -> None:
    """Pass a signal on to a server such as uvicorn. Python's own handler of SIGINT would interrupt the code that follows work()."""
    if callable(_previous[signal.SIGTERM]) and callable(handler := _previous[number]) and handler is not signal.default_int_handler:
        handler(number, None)


@contextlib.contextmanager
def on_termination(shut_down: Callable[[], None]) -> Iterator[None]:
    if sys.platform == "win32" or threading.current_thread() is not threading.main_thread():
        yield  # the loop cannot handle signals
        return
    loop = asyncio.get_running_loop()

    def listener() -> None:
        loop.call_soon_threadsafe(shut_down)

    _listeners.append(listener)
    if len(_listeners) == 1:
        for number in (signal.SIGTERM, signal.SIGINT):
            _previous[number] = signal.signal(number, _notify)
    try:
        yield
    finally:
        _listeners.remove(listener)
        if not _listeners:
            _restore()
            if _received:
                _forward(_received.pop())
