"""The data of messages, which travels as text with an encoding."""

import base64
import contextlib
import json
from collections.abc import Mapping
from typing import Any


def encode(name: str, value: object) -> dict[str, Any]:
    if not isinstance(name, str):
        raise TypeError('a message needs a name, as in reply("answer", data)')
    if value is None or isinstance(value, str):
        return {"name": name, "data": value}
    if isinstance(value, bytes | bytearray | memoryview):
        return {"name": name, "data": base64.b64encode(value).decode(), "encoding": "base64"}
    return {"name": name, "data": json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")), "encoding": "json"}


def decode(payload: Mapping[str, Any]) -> Any:
    """Reverse the steps of an encoding as far as possible. Publishers can declare any encoding, so this never raises."""
    value: Any = payload.get("data")
    with contextlib.suppress(ValueError, TypeError, RecursionError):
        for step in reversed(payload.get("encoding", "").split("/")):
            if step == "base64":
                value = base64.b64decode(value)
            elif step == "json":
                value = json.loads(value)
            elif step == "utf-8":
                value = str(value, "utf-8")
            else:
                break
    return value
