"""Describes this host for a report of a problem: its system, its settings, and the recent logs and metrics."""

import os
import platform
import shutil
import socket
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

from covey import limits
from covey.errors import CoveyError
from covey.model.diagnosis.host_files import HostFile, redact
from covey.model.nodes import node_config
from covey.version import VERSION


def describe_host(run: Path, bytes_max: int) -> tuple[HostFile, ...]:
    """Return what the directory RUN and the system say, without secrets. Logs are cut at their beginning.

    It needs no process of Covey, because some may not run.
    """
    logs = {path.name: path for path in sorted((run / "logs").glob("*.log"))}
    found = [HostFile("host.txt", "\n".join(_system(run)) + "\n")]
    found += [
        HostFile(name, _read(run / name)) for name in ("node.json", "host.json") if (run / name).exists()
    ]
    left = bytes_max - sum(len(each.text.encode()) for each in found)
    texts = {name: _read(path.with_name(f"{name}.1")) + _read(path) for name, path in logs.items()}
    texts |= {f"{path.stem}.metrics": _ask_metrics(path) for path in sorted((run / "metrics").glob("*.sock"))}
    for number, name in enumerate(sorted(texts, key=lambda name: len(texts[name]))):
        # what short logs leave, longer ones get
        text = _end(texts[name], left // (len(texts) - number))
        left -= len(text.encode())
        found.append(HostFile(name, text))
    return tuple(found)


def system_name() -> str:
    """Return what the distribution calls itself, such as "Debian GNU/Linux 12 (bookworm)"."""
    try:
        return platform.freedesktop_os_release().get("PRETTY_NAME", "Linux")
    except OSError:
        return platform.system()


def is_ubuntu() -> bool:
    """Return whether the distribution is Ubuntu, or is based on it."""
    try:
        release = platform.freedesktop_os_release()
    except OSError:
        return False
    return "ubuntu" in (release.get("ID"), *release.get("ID_LIKE", "").split())


def _system(run: Path) -> Iterator[str]:
    yield f"Covey: {VERSION}, Python {platform.python_version()}"
    yield f"Time: {datetime.now(UTC).isoformat(timespec='seconds')}"
    yield f"System: {system_name()}, kernel {platform.release()}, {platform.machine()}"
    yield f"Load: {' '.join(f'{each:.2f}' for each in os.getloadavg())} on {os.cpu_count()} CPUs"
    memory = _read(Path("/proc/meminfo")).splitlines()
    yield from (line for line in memory if line.startswith(("MemTotal", "MemAvailable")))
    directories = [run]
    with suppress(CoveyError, OSError):
        directories.append(node_config.load(run / "host.json").state)
    for directory in directories:
        with suppress(FileNotFoundError):
            disk = shutil.disk_usage(directory)
            yield f"Free disk space at {directory}: {disk.free // 1024**2} of {disk.total // 1024**2} MiB"


def _read(path: Path) -> str:
    try:
        return redact(path.read_text(errors="replace"))
    except FileNotFoundError:
        return ""
    except OSError as error:
        return f"{path} cannot be read: {error.strerror}\n"


def _ask_metrics(path: Path) -> str:
    """Return the metrics of a process, or why it does not give any."""
    found = bytearray()
    try:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(limits.metrics_process_timeout_s)
            connection.connect(str(path))
            while len(found) < limits.metrics_process_bytes_max and (piece := connection.recv(64 * 1024)):
                found += piece
    except OSError as error:
        return f"{path} does not answer: {error}\n"
    return found.decode(errors="replace")


def _end(text: str, bytes_max: int) -> str:
    """Return the last whole lines that fit."""
    data = text.encode()
    if len(data) <= bytes_max:
        return text
    return data[len(data) - bytes_max :].partition(b"\n")[2].decode(errors="replace")
