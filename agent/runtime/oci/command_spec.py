"""Builds the OCI specification of a command in a running container from that of the container. Pure.

Where a command has no setting of its own, it gets that of the container's command: its limits, its AppArmor profile, its
environment. What follows from the user (groups, capabilities, HOME) is that of the command's user.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from agent.runtime.runtime import Command
from covey.errors import InvalidArgument

from .users import resolve_user


class _Specification(msgspec.Struct):
    """The part of the container's specification that is needed."""

    process: dict[str, Any]


def container_process(config: bytes) -> dict[str, Any]:
    """Return `process` of a container's specification."""
    return msgspec.json.decode(config, type=_Specification).process


def check_process(own: dict[str, Any], argv: Sequence[str]) -> dict[str, Any]:
    """Return `process` of a health check: the container's own with another command line, and without a terminal.

    Not all OCI runtimes use its user by default.
    """
    return {**own, "args": list(argv), "terminal": False}


def command_process(own: dict[str, Any], command: Command, passwd: str, group: str) -> dict[str, Any]:
    """Return `process` of a command. `passwd` and `group` are the texts of the container's files.

    Raises `InvalidArgument` for a user that is not there, or a working directory that is no absolute path.
    """
    if not command.args or not command.args[0]:
        raise InvalidArgument("there is no command to run; name one after the container")
    if command.cwd and not command.cwd.startswith("/"):
        raise InvalidArgument(f"working directory {command.cwd!r} must be absolute")
    if any("\0" in text for text in (*command.args, *command.env, command.cwd)):
        raise InvalidArgument("the command, its environment or its directory contains a null character")
    process = check_process(own, command.args)
    environment = dict(entry.partition("=")[::2] for entry in own["env"])
    if command.user:
        user = resolve_user(command.user, command.groups, passwd, group)
        process["user"] = {
            "uid": user.uid,
            "gid": user.gid,
            "additionalGids": sorted({user.gid, *user.groups}),
        }
        process["capabilities"] = _capabilities(own.get("capabilities", {}), user.uid)
        before = resolve_user(str(own["user"]["uid"]), (), passwd, group)
        if environment.get("HOME") == before.home:  # as it follows from the container's user
            environment["HOME"] = user.home
    if command.terminal is not None:
        rows, columns = (min(each, 0xFFFF) for each in command.terminal)  # struct winsize has no more
        process |= {"terminal": True, "consoleSize": {"height": rows, "width": columns}}
        environment.setdefault("TERM", "xterm")
    for entry in command.env:
        name, equals, value = entry.partition("=")
        if equals:
            environment[name] = value
        else:
            environment.pop(name, None)
    process["env"] = [f"{name}={value}" for name, value in environment.items()]
    process["cwd"] = command.cwd or own["cwd"]
    return process


def _capabilities(own: dict[str, Sequence[str]], uid: int) -> dict[str, Sequence[str]]:
    """Root has all that the container may have. Other users can only gain them by a setuid program."""
    bounding = own.get("bounding", ())
    return dict.fromkeys(("bounding", "effective", "permitted") if uid == 0 else ("bounding",), bounding)
