"""What scripts read: keys of the JSON that commands print, and exit codes, found out by running the commands.

They speak to a server that knows every RPC and answers each with a message in which every field is set.
"""

import io
import json
import os
import signal
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import click

import covey.wire  # before grpc  # noqa: F401

import grpc  # isort: skip
from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.descriptor_pool import Default
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from cli.app import run_command

from .commands import tree

ANY = "any"  # every text in every answer, so that ids fit each other
MISSING = "missing"  # what the server has not got
SLOW = "slow"  # what it gets an interrupt for
GROUP = "covey.commands"
TIMEOUT_S = 30.0


def items() -> Iterator[str]:
    """Yield all of it."""
    signal.signal(signal.SIGINT, signal.default_int_handler)  # ignored where the run began in the background
    with TemporaryDirectory(prefix="covey-surface-") as folder:
        server = _serve(Path(folder))
        host = ("--host", f"unix://{folder}/covey.sock")
        for path, command in tree():
            for words in _asks_for_json(path, command):
                code, text = _run(*host, *words)
                assert code in (0, 1), f"{words}: {code} {text}"
                for entry in _entries(text):
                    yield from (f"json {path} {key}" for key in sorted(set(_keys(entry))))
        yield f"exit covey {_run('version', '--help')[0]} done"
        yield f"exit covey {_run(*host, 'node', 'inspect', MISSING)[0]} refused"
        yield f"exit covey {_run('version', '--no-such-flag')[0]} wrong usage"
        yield f"exit covey {_run('--host', f'unix://{folder}/none.sock', 'info')[0]} no answer"
        yield f"exit covey {_run(*host, 'node', 'inspect', SLOW)[0]} interrupted"
        server.stop(1).wait()
        yield from _groups(Path(folder))


def _groups(folder: Path) -> Iterator[str]:
    """Install a package that brings a command; yield the group by which it is found."""
    about = folder / "guest-1.dist-info"
    about.mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: guest\nVersion: 1\n")
    (about / "entry_points.txt").write_text(f"[{GROUP}]\nguest = {__name__}:guest\n")
    sys.path.append(str(folder))
    if _run("guest") == (0, "a guest\n"):
        yield f"entry-points {GROUP}"
    sys.path.remove(str(folder))


@click.command()
def guest() -> None:
    """Stand for the command of another package."""
    click.echo("a guest")


def _run(*words: str) -> tuple[int, str]:
    """Run `covey`; return its exit code and what it printed."""
    out, errors = io.StringIO(), io.StringIO()
    with redirect_stdout(out), redirect_stderr(errors):
        code = run_command(list(words))
    return code, out.getvalue() or errors.getvalue()


def _asks_for_json(path: str, command: click.Command) -> Iterator[list[str]]:
    """Yield the command lines that have a command print JSON: none if it prints none."""
    if path.startswith("covey dev "):  # they ask no server
        return
    flags = {name: option for option in command.params for name in option.opts}
    has_formats = "json" in getattr(flags["--format"].type, "choices", ()) if "--format" in flags else False
    if has_formats or path.endswith(" inspect"):
        required = [ANY for each in command.params if isinstance(each, click.Argument) and each.required]
        words = [*path.split()[1:], *(["--format", "json"] if has_formats else []), *required]
        yield [*words, "--no-follow"] if "--follow" in flags and flags["--follow"].secondary_opts else words
        if "--verbose" in flags:
            yield [*words, "--verbose"]


def _entries(text: str) -> list[Any]:
    """Read a list, or one object in each line, as a command prints that does not end."""
    if text.startswith("["):
        return list(json.loads(text))
    return [json.loads(line) for line in text.splitlines() if line.startswith("{")]


def _keys(value: Any, path: str = "") -> Iterator[str]:
    """Yield the path of every key with the type of what it holds; `[]` stands for the elements of a list."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _keys(item, f"{path}.{key}" if path else key)
    elif isinstance(value, list) and value:
        for item in value:
            yield from _keys(item, f"{path}[]")
    else:
        yield f"{path} {type(value).__name__}"


# --- the server ------------------------------------------------------------------------------------


class _Everything(grpc.GenericRpcHandler):
    """Knows every method that the protos know."""

    def service(self, handler_call_details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        _, service, name = handler_call_details.method.split("/")
        method = Default().FindServiceByName(service).FindMethodByName(name)
        asked, answer = GetMessageClass(method.input_type), _filled(method.output_type)

        def unary(request: Message, context: grpc.ServicerContext) -> Message:
            text = str(request)
            if MISSING in text:
                context.set_trailing_metadata((("covey-raised", "1"),))
                context.abort(grpc.StatusCode.NOT_FOUND, "there is none")
            if SLOW in text:
                given_up = threading.Event()
                context.add_callback(given_up.set)
                os.kill(os.getpid(), signal.SIGINT)
                given_up.wait(TIMEOUT_S)
            return answer

        def stream(request: Message, context: grpc.ServicerContext) -> Iterator[Message]:
            yield unary(request, context)

        if method.server_streaming:
            return grpc.unary_stream_rpc_method_handler(stream, asked.FromString, _encoded)
        return grpc.unary_unary_rpc_method_handler(unary, asked.FromString, _encoded)


def _serve(folder: Path) -> grpc.Server:
    server = grpc.server(ThreadPoolExecutor(4), handlers=[_Everything()])
    for name in ("covey.sock", "manager.sock", "agent.sock"):
        server.add_insecure_port(f"unix:{folder / name}")
    server.start()
    return server


def _encoded(message: Message) -> bytes:
    return message.SerializeToString()


def _filled(kind: Descriptor) -> Message:
    """Return a message with something in every field, one element in every list and map."""
    message = GetMessageClass(kind)()
    for field in kind.fields:
        if field.message_type and field.message_type.GetOptions().map_entry:
            if (value := field.message_type.fields_by_name["value"]).message_type:
                getattr(message, field.name)[ANY].CopyFrom(_filled(value.message_type))
            else:
                getattr(message, field.name)[ANY] = _value(value)
        elif field.message_type and field.is_repeated:
            getattr(message, field.name).append(_filled(field.message_type))
        elif field.message_type:
            getattr(message, field.name).CopyFrom(_filled(field.message_type))
        elif field.is_repeated:
            getattr(message, field.name).append(_value(field))
        else:
            setattr(message, field.name, _value(field))
    return message


def _value(field: FieldDescriptor) -> object:
    if field.enum_type:
        return field.enum_type.values[-1].number
    texts = {FieldDescriptor.TYPE_STRING: ANY, FieldDescriptor.TYPE_BYTES: ANY.encode()}
    return texts.get(field.type, 1)
