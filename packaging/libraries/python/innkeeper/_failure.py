"""Why a message gets no reply."""

from typing import Literal

from ._client import InnkeeperError

Failure = Literal["error", "too_large", "timeout", "expired", "quota"]
"""Users receive it, so it is never the text of an error."""

TOO_LARGE = 40009
QUOTA_CODES = (40112, 50004)
"""A monthly quota, and persist_app_bytes."""
MAX_CAUSES = 8
"""Causes can form a cycle."""


def explain(reason: Failure, attempts: int) -> str:
    """Complete the sentence "the message was skipped" for the worker's log."""
    return {
        "error": f"after attempt {attempts}",
        "too_large": "because its reply exceeds the limit messageSize; shorten it, or raise the limit",
        "timeout": "because it has exceeded its time limit; raise timeout, or vacated_timeout if its channel was vacant",
        "expired": "because it has expired; to keep messages longer, set persist on the namespace",
        "quota": "because the app has used up a monthly quota or persist_app_bytes; raise that limit",
    }[reason]


def is_too_large(error: BaseException | None) -> bool:
    """Report whether an error comes from a write that exceeds the size limit. Another attempt would only repeat the cost."""
    for _ in range(MAX_CAUSES):
        if isinstance(error, InnkeeperError) and error.code == TOO_LARGE:
            return True
        error = error.__cause__ if error else None
    return False
