"""Signed webhook requests for the tests of a receiver."""

import itertools
import json
import time
from collections.abc import Iterable, Mapping
from secrets import token_hex

from ._receive import sign

_timeline = token_hex(4)
_seqs = itertools.count(1)


def fake_delivery(
    events: Iterable[Mapping[str, object]], *, secret: str, app: str = "test", rule: str | None = None
) -> tuple[bytes, dict[str, str]]:
    """Return the body and headers of a signed webhook request. Events get an id, seq, app and time_ms unless they have them.

    By default each request names a new rule, so that a receiver never skips its events because of another test.
    """
    if not secret:
        raise ValueError("the argument secret is empty; pass one of the secrets of your receiver")
    complete = []
    for event in events:
        seq = event.get("seq", next(_seqs))
        complete.append({"id": f"{_timeline}-{seq}", "seq": seq, "app": app, "time_ms": round(time.time() * 1000), **event})
    body = json.dumps({"app": app, "rule": rule or f"test-{token_hex(8)}", "events": complete}).encode()
    request_id, timestamp = token_hex(8), str(int(time.time()))
    return body, {
        "content-type": "application/json",
        "webhook-id": request_id,
        "webhook-timestamp": timestamp,
        "webhook-signature": sign(secret, request_id, timestamp, body).decode(),
    }
