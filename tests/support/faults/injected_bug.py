"""Injects an unexpected error into a function of the product, and reads how many of them a process has counted.

As a program, it runs another Python program with the error injected while a file in SWITCHES exists:

    python -m tests.support.faults.injected_bug SWITCHES MODULE:FUNCTION,... python (-m MODULE | SCRIPT) ARGUMENTS...
"""

import pkgutil
import re
import runpy
import socket
import sys
from pathlib import Path
from typing import Any, NoReturn

TRACEBACK_END = "ZeroDivisionError: injected"


def bug(*_arguments: object, **_named: object) -> NoReturn:
    """Use this in place of a function."""
    raise ZeroDivisionError("injected")


def launcher(switches: Path, *functions: str) -> tuple[str, ...]:
    """Return what goes before a Python command. Then `switches / "name"` makes the function of that name fail."""
    return (sys.executable, "-m", __name__, str(switches), ",".join(functions))


def counted(metrics_socket: Path) -> int:
    """Return `covey_call_errors_total` of the process that serves this socket."""
    return metric(metrics_socket, "covey_call_errors_total")


def metric(metrics_socket: Path, name: str) -> int:
    """Return a metric without labels. Raises ConnectionError if the process has cut its page short."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(60)
        connection.connect(str(metrics_socket))
        page = b"".join(iter(lambda: connection.recv(65_536), b"")).decode()
    if not page.endswith("# EOF\n"):
        raise ConnectionError(f"{metrics_socket}: the page is not whole")
    (value,) = re.findall(rf"^{name} (\S+)$", page, re.MULTILINE)
    return int(float(value))


def _inject(switches: Path, function: str) -> None:
    module, _, path = function.partition(":")
    owner_name, _, name = path.rpartition(".")
    owner = pkgutil.resolve_name(f"{module}:{owner_name}")
    original = getattr(owner, name)

    def switched(*arguments: Any, **named: Any) -> Any:
        return (bug if (switches / name).exists() else original)(*arguments, **named)

    setattr(owner, name, switched)


def _main(switches: str, functions: str, _python: str, *command: str) -> None:
    for function in functions.split(","):
        _inject(Path(switches), function)
    if command[0] == "-m":
        sys.argv = list(command[1:])
        runpy.run_module(command[1], run_name="__main__")
    else:
        sys.argv = list(command)
        runpy.run_path(command[0], run_name="__main__")


if __name__ == "__main__":
    _main(*sys.argv[1:])
