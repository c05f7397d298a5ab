"""Runs the real coveyd with fake child processes: coveyd_with_fake_children.py STATE RUN [NAME=VALUE...].

NAME=VALUE sets a limit. With KILL_AT=n in the environment, it kills itself with SIGKILL just before the
n-th rename or removal in its state directory, so that tests can crash it between any two steps.
It writes a line to stderr for each of them. To remove a file that does not exist is no step.
"""

import asyncio
import importlib
import os
import signal
import sys
from pathlib import Path
from typing import Any

import covey.wire  # noqa: F401
from covey import limits
from covey.io import logs, process
from node import __main__ as coveyd
from node.settings import DaemonSettings

CHILD = str(Path(__file__).parent / "fake_child.py")


def die_at(number: int, state: str) -> None:
    """Count renames and removals in `state`, and kill this process before the one with this number."""
    count = 0

    def counted(original: Any) -> Any:
        def change(*arguments: Any, **options: Any) -> Any:
            nonlocal count
            directory = options.get("dir_fd")
            base = os.readlink(f"/proc/self/fd/{directory}") + "/" if directory is not None else ""
            path = base + os.fspath(arguments[0])
            if path.startswith(state) and os.path.lexists(path):
                count += 1
                if count == number:
                    os.kill(os.getpid(), signal.SIGKILL)
                os.write(2, f"change {count}: {original.__name__} {path}\n".encode())
            return original(*arguments, **options)

        return change

    for name in ("replace", "unlink", "rmdir"):
        setattr(os, name, counted(getattr(os, name)))


def main() -> None:
    state, run, *bounds = sys.argv[1:]
    for bound in bounds:
        name, _, value = bound.partition("=")
        path, _, name = name.rpartition(".")
        module = importlib.import_module(path) if path else limits
        assert hasattr(module, name), name
        setattr(module, name, int(value))
    process._PLACES = f"{run}:{process._PLACES}"  # tests may put replacements for programs there
    die_at(int(os.environ.pop("KILL_AT", "0")), state)
    logs.configure("coveyd", "info")
    commands = {
        name: (sys.executable, CHILD, name, "--config", f"{run}/node.json")
        for name in ("agent", "dns", "manager")
    }

    def settings() -> DaemonSettings:
        files = {name: Path(run) / name for name in ("node_name", "log_level")}
        given = {name: file.read_text() for name, file in files.items() if file.exists()}
        return DaemonSettings(state_dir=state, run_dir=run, **{"node_name": "n1", **given})

    asyncio.run(coveyd.run(settings(), commands, settings))


if __name__ == "__main__":
    main()
