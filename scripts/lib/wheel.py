"""Packs the Python library as a wheel, reproducibly and with only the standard library. scripts/libraries runs it.

Usage: wheel.py SOURCE_DIRECTORY LICENSE VERSION DIST
"""

import ast
import base64
import hashlib
import os
import re
import sys
import time
import zipfile
from pathlib import Path


def python_version(version: str) -> str:
    """Translate a semantic version to PEP 440: 1.2.3-rc.1 becomes 1.2.3rc1, and 1.2.3-dev.4.gabc becomes 1.2.3.dev0+dev.4.gabc."""
    release, _, suffix = version.lower().partition("-")
    if not suffix:
        return release
    if match := re.fullmatch(r"(alpha|beta|rc)\.?(\d+)", suffix):
        return release + {"alpha": "a", "beta": "b", "rc": "rc"}[match[1]] + str(int(match[2]))
    return release + ".dev0+" + ".".join(re.findall("[a-z0-9]+", suffix))


def main(source: Path, license_file: Path, version: str, dist: Path) -> None:
    fields = re.findall(r"^(description|requires-python|dependencies) = (.*)$", (source / "pyproject.toml").read_text(), re.MULTILINE)
    project = {name: ast.literal_eval(value) for name, value in fields}
    metadata = [
        "Metadata-Version: 2.1",
        "Name: innkeeper",
        f"Version: {version}",
        f"Summary: {project['description']}",
        "License: Apache-2.0",
        f"Requires-Python: {project['requires-python']}",
        *(f"Requires-Dist: {dependency}" for dependency in project["dependencies"]),
    ]
    info = f"innkeeper-{version}.dist-info"
    files = {f"innkeeper/{path.name}": path.read_bytes() for path in sorted((source / "innkeeper").glob("*.*")) if path.is_file()}
    files[f"{info}/LICENSE"] = license_file.read_bytes()
    files[f"{info}/METADATA"] = "".join(line + "\n" for line in metadata).encode()
    files[f"{info}/WHEEL"] = b"Wheel-Version: 1.0\nGenerator: innkeeper\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
    record = ""
    for name, data in files.items():
        record += f"{name},sha256={base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip('=')},{len(data)}\n"
    files[f"{info}/RECORD"] = f"{record}{info}/RECORD,,\n".encode()
    with zipfile.ZipFile(dist / f"innkeeper-{version}-py3-none-any.whl", "w") as wheel:
        for name, data in files.items():
            entry = zipfile.ZipInfo(name, time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"]))[:6])
            entry.external_attr = 0o100644 << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), python_version(sys.argv[3]), Path(sys.argv[4]))
