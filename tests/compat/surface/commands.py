"""What people type: the commands and flags of `covey` and `coveyd`, and coveyd's settings."""

import tomllib
from collections.abc import Iterator
from pathlib import Path

import click
import msgspec

from cli.app import covey
from node.__main__ import main as coveyd
from node.settings import DaemonSettings

ROOT = Path(__file__).parents[3]


def items() -> Iterator[str]:
    """Yield all of it."""
    yield from _parameters("covey", covey)
    for path, command in tree():
        yield f"command {path}"
        yield from _parameters(path, command)
    yield from _parameters("coveyd", coveyd)
    yield from ("flag coveyd --help", "flag coveyd -h", "flag covey --help", "flag covey -h")
    for field in msgspec.structs.fields(DaemonSettings):
        yield f"setting {field.encode_name} = {field.default!r}"
    for script in tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["scripts"]:
        yield f"script {script}"


def tree(group: click.Command = covey, path: str = "covey") -> Iterator[tuple[str, click.Command]]:
    """Yield every command below a group, with what one types for it."""
    if isinstance(group, click.Group):
        context = click.Context(group)
        for name in group.list_commands(context):
            command = group.get_command(context, name)
            assert command is not None, name
            yield f"{path} {name}", command
            yield from tree(command, f"{path} {name}")


def _parameters(path: str, command: click.Command) -> Iterator[str]:
    arguments = [each for each in command.params if isinstance(each, click.Argument)]
    for place, argument in enumerate(arguments, 1):
        many = "values" if argument.nargs != 1 else "value"
        yield f"argument {path} {place} {many}{'' if argument.required else ', optional'}"
    for option in command.params:
        if isinstance(option, click.Option):
            for name in (*option.opts, *option.secondary_opts):
                yield f"flag {path} {name}"
                yield f"takes {path} {name} {_takes(option)}"
            if isinstance(option.type, click.Choice):
                yield from (f"choice {path} {option.opts[-1]} {choice}" for choice in option.type.choices)
            if isinstance(option.envvar, str):
                yield f"environment {option.envvar}"


def _takes(option: click.Option) -> str:
    """Say what follows a flag, and what holds without it."""
    if option.is_flag:
        return "nothing"
    what = "a value, repeatable" if option.multiple else "a value"
    default = option.to_info_dict()["default"]
    if option.required:
        return f"{what}, required"
    return what if default in (None, ()) else f"{what} = {default}"
