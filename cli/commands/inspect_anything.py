"""`covey inspect`: finds out what kind of object a name means, and shows it as that kind's own `inspect` does."""

import io
import json
from collections.abc import Sequence
from contextlib import redirect_stdout, suppress
from functools import partial

import click
from click import echo

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.node_calls import call_node
from covey.client.node_containers import node_containers
from covey.client.one_offs import IsService, OneOffs
from covey.errors import InvalidArgument, NotFound
from covey.gotemplate import Template
from covey.ids import SHORT_LENGTH
from covey.model.names import listed, node_name, task_name
from covey.model.objects import Task
from covey.model.states import FileKind
from covey.v1.containers_pb2 import ListContainers
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

from ..app import SomeFailedError, print_error, run
from ..lazy_group import LazyGroup
from ..options import example, inspect_options
from ..show.jsonable import json_array
from ..show.pretty import pretty

_KINDS = ("task", "service", "network", "node", "secret", "config", "volume", "image")
"""In the order in which they are tried. The last two need answers of nodes."""


@click.command(
    epilog=example(
        "covey inspect web", "covey inspect --type volume data", "covey inspect -f '{{.State.Pid}}' web.1"
    )
)
@click.argument("names", nargs=-1, required=True, metavar="NAME...")
@click.option(
    "--type",
    "kind",
    type=click.Choice([*_KINDS, "container"]),
    help="Look only for this kind of object. [default: the first of these that has the name]",
)
@inspect_options
@click.pass_context
def inspect(
    ctx: click.Context, names: Sequence[str], kind: str | None, readable: bool, form: str | Template
) -> None:
    """Show the details of objects of any kind as JSON.

    A task is named by its id, as `web.1`, or by the name that `covey run` gave it. Templates
    get the fields of its container.
    """
    text_of = partial(_text, ctx, kind.replace("container", "task")) if kind else partial(_text_of_any, ctx)
    shown = list[str]()
    for name in names:
        try:
            shown.append(text_of(name, readable, form))
        except (NotFound, InvalidArgument) as error:
            print_error(error)
    if isinstance(form, Template) or readable:
        echo(("" if isinstance(form, Template) else "\n").join(shown), nl=False)
    else:
        echo(json_array([item for text in shown for item in json.loads(text)]))
    if len(shown) < len(names):
        raise SomeFailedError


def _text_of_any(ctx: click.Context, name: str, readable: bool, form: str | Template) -> str:
    """Return the text of the first kind that has the name. An id that only begins so comes last."""
    stored = run(lambda: _stored_kinds(ctx.obj, name))
    if kind := next((kind for kind, is_exact in stored.items() if is_exact), ""):
        return _text(ctx, kind, name, readable, form)
    for kind in ("volume", "image"):
        with suppress(NotFound, InvalidArgument):  # what is no valid name of one kind can be one of the next
            return _text(ctx, kind, name, readable, form)
    if stored:
        return _text(ctx, next(iter(stored)), name, readable, form)
    raise NotFound(
        f"there is no {', '.join(_KINDS[:-1])} or {_KINDS[-1]} {name!r}; `covey KIND ls` lists each kind"
    )


async def _stored_kinds(host: Host, text: str) -> dict[str, bool]:
    """Return the kinds of objects that managers find for a text, and whether it is a name or a whole id."""
    found = dict[str, bool]()
    async with connect(host) as cluster:
        for kind in _KINDS[:-2]:
            try:
                found[kind] = text in await _names(cluster, kind, text)
            except NotFound:
                continue
            except InvalidArgument:  # the beginning of several ids
                found[kind] = False
    return found


async def _names(cluster: ClusterClient, kind: str, text: str) -> tuple[str, ...]:
    match kind:
        case "task":
            task = await _find_task(cluster, text)
            return (task.id,) if task.id.startswith(text) else (text,)
        case "service":
            service = (await cluster.get_service(text)).service
            return service.id, service.name
        case "network":
            network = (await cluster.get_network(text)).network
            return network.id, network.spec.name
        case "node":
            node = await cluster.get_node(text)
            return node.id, node_name(node)
        case _:
            file, _ = await cluster.get_file(FileKind[kind.upper()], text)
            return file.id, file.spec.name


def _text(ctx: click.Context, kind: str, name: str, readable: bool, form: str | Template) -> str:
    if kind == "task":
        return run(lambda: _task_text(ctx.obj, name, readable, form)) + "\n"
    root = ctx.find_root()
    assert isinstance(root.command, LazyGroup)
    group = root.command.find_command(root, kind)
    assert isinstance(group, click.Group)
    command = group.get_command(ctx, "inspect")
    assert command is not None
    with (
        command.make_context("inspect", ["--", name], parent=ctx) as own,
        redirect_stdout(io.StringIO()) as text,
    ):
        own.params.update(readable=readable, form=form)
        command.invoke(own)
    return text.getvalue()


async def _task_text(host: Host, name: str, readable: bool, form: str | Template) -> str:
    async with open_manager(host) as channel:
        task = await _find_task(ClusterClient(channel), name)
        if isinstance(form, Template):
            return form.render(await _container(channel, task))
    return pretty(task) if readable else json_array([task])


async def _find_task(cluster: ClusterClient, text: str) -> Task:
    """Return a task in any state: by its id or the beginning of it, or the newest one with a name such as `web.1`.

    A one-off task is also found by the name and id of its service.
    """
    name, dot, _ = text.partition(".")
    with suppress(NotFound, IsService, InvalidArgument):
        if text in ((once := await OneOffs(cluster).get(text)).name, once.id, once.id[:SHORT_LENGTH]):
            return once.task
    if dot:
        service = await cluster.get_service(name)
        found = [
            each
            for each in await cluster.tasks(service_id=service.service.id)
            if f"{task_name(service.revision.spec, each)}.".startswith(f"{text}.")
        ]
    else:
        found = [each for each in await cluster.tasks() if text and each.id.startswith(text)]
        if len(found) > 1:
            raise InvalidArgument(
                f"task {text!r} is ambiguous: {listed([each.id for each in found])}; use the full id"
            )
    if not found:
        raise NotFound(f"there is no task {text!r}; `covey service ps SERVICE` lists those of a service")
    return max(found, key=lambda each: each.meta.created_at_ns)


async def _container(channel: Channel, task: Task) -> object:
    """Return what `docker inspect` shows of a task's container."""
    from covey import docker_json  # here, because only templates need it

    async with call_node(channel, NodeCallRequest(task_id=task.id, list_containers=ListContainers())) as call:
        found = node_containers(
            [each async for answer in call.responses for each in answer.containers.containers]
        )
    if not found:
        raise NotFound(f"task {task.id} has no container; `covey inspect {task.id}` shows the task")
    return docker_json.inspected_container(found[0])
