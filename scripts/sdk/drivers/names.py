"""Print the public names of the Python library in a directory, with their attributes and parameters."""

import importlib
import inspect
import re
import sys
import typing
from collections.abc import Iterator


def describe(name: str, value: object) -> Iterator[str]:
    yield name
    if inspect.isfunction(value):
        for position, parameter in enumerate(inspect.signature(value).parameters.values()):
            yield f"{name}({parameter.name})"
            if parameter.kind is not parameter.KEYWORD_ONLY:
                yield f"{name}({parameter.name}) is at position {position}"
            if parameter.default is not parameter.empty:
                yield f"{name}({parameter.name}) is optional"
    elif inspect.isclass(value):
        for member in sorted(members(value)):
            # Only the library constructs a Job.
            if not member.startswith("_") or (member == "__init__" and name != "Job"):
                yield from describe(f"{name}.{member}", getattr(value, member, None))
    elif typing.get_origin(value) is typing.Literal:
        yield from (f"{name}.{choice}" for choice in typing.get_args(value))


def members(cls: type) -> set[str]:
    found: set[str] = set()
    for base in cls.__mro__:
        if base.__module__.startswith("innkeeper"):
            assigned = re.findall(r"self\.(\w+)", inspect.getsource(base))
            found.update(vars(base), inspect.get_annotations(base), assigned)
    return found


sys.path.insert(0, sys.argv[1])
library = importlib.import_module("innkeeper")
for export in library.__all__:
    print(*describe(export, getattr(library, export)), sep="\n")
