"""SIGTERM and SIGINT. An event loop has only one handler for each signal, so all workers of a process share it."""

import asyncio
import contextlib
import signal
import sys
import threading
from collections.abc import Callable, Iterator

_listeners: list[Callable[[], None]] = []
_installed = contextlib.ExitStack()


def _notify() -> None:
    _installed.close()  # a second signal has its usual effect
    for listener in _listeners:
        listener()


@contextlib.contextmanager
def on_termination(listener: Callable[[], None]) -> Iterator[None]:
    if sys.platform == "win32" or threading.current_thread() is not threading.main_thread():
        yield  # the loop cannot handle signals
        return
    if not _listeners:
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            _installed.callback(signal.signal, number, signal.getsignal(number) or signal.SIG_DFL)
            _installed.callback(loop.remove_signal_handler, number)
            loop.add_signal_handler(number, _notify)
    _listeners.append(listener)
    try:
        yield
    finally:
        _listeners.remove(listener)
        if not _listeners:
            _installed.close()
