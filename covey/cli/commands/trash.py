"""`covey trash`: the data that was removed or replaced, on all nodes."""

import time
from collections.abc import Sequence

import click
from click import echo

from covey import limits
from covey.cli.app import SomeFailedError, print_error, print_warnings, run
from covey.cli.chosen_nodes import ChosenNodes, choose_nodes
from covey.cli.nodes import of_nodes
from covey.cli.options import Filters, example, filters, matches_filters, no_trunc, output_format
from covey.cli.show.jsonable import json_array
from covey.cli.show.templates import ListTemplate
from covey.client.host import Host
from covey.client.node_calls import call_node
from covey.client.volumes import ask_nodes
from covey.derived.copy_state import CopyState, copy_state
from covey.errors import (
    CoveyError,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Unavailable,
)
from covey.feature_level import TRASH
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import Node, VolumeLocation
from covey.model.quantity import counted
from covey.model.volumes import is_volume_name
from covey.trash.entries import OLD_COPY_CAUSE, TrashKind
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.trash_pb2 import ListTrash, RemoveTrash, RestoreTrash, TrashEntry
from covey.version_gate import node_refusal, require_nodes
from covey.wording import text
from covey.wording import trash as show
from covey.wording.trash import TrashItem
from covey.wording.volumes import not_kept_warnings

from .volume.archives import TAKEOVER_POLL_S, TAKEOVER_WAIT_S, restore_target, tell_outcome


class _OutcomeUnknownError(Exception):
    """A node may have carried out a request whose call failed."""


@click.group()
def trash() -> None:
    """Restore removed volumes and files of containers. Each node keeps them for 7 days, unless it needs the space."""


async def _read(chosen: ChosenNodes, *, sizes: bool = False) -> tuple[list[TrashItem], list[str]]:
    """Return the entries of the nodes, newest first, and the names of the nodes that did not answer."""
    nodes = [each for each in chosen.nodes if not node_refusal(TRASH, each)]
    if not nodes:
        require_nodes(TRASH, *chosen.nodes)
    print_warnings(filter(None, (node_refusal(TRASH, each) for each in chosen.nodes)))
    timeout_s = limits.volume_node_answer_s + (limits.volume_size_timeout_s if sizes else 0)
    request = NodeCallRequest(list_trash=ListTrash(sizes=sizes))
    found = await ChosenNodes(chosen.channel, nodes).ask(request, timeout_s)
    print_warnings(f"cannot read the trash of {node_name(node)}: {error}" for node, error in found.problems)
    items = [_item(node, each) for node, answer in found.answers for each in answer.trash.entries]
    return sorted(items, key=lambda each: -each.removed_at_ns), [
        node_name(node) for node, _ in found.problems
    ]


def _item(node: Node, entry: TrashEntry) -> TrashItem:
    what = (entry.kind, entry.name, entry.bytes, entry.removed_ns, entry.cause, entry.expires_ns)
    return TrashItem(
        entry.id, node_name(node), node.id, *what, entry.unwritten, entry.path, entry.task_id, entry.ended_ns
    )


def find_entry(items: Sequence[TrashItem], wanted: str, silent: Sequence[str] = ()) -> TrashItem:
    """Find an entry by its whole id or its name. No prefix is taken, as a name such as `db` could be one."""
    found = by_id = [each for each in items if each.id == wanted]
    if not by_id and wanted:
        found = [each for each in items if each.name == wanted]
    if not found:
        raise NotFound(f"no such entry in the trash: {wanted!r}; see `covey trash ls`")
    if len(found) > 1 or (silent and not by_id):
        now_ns = time.time_ns()
        choices = [f"{e.id} ({e.kind} on {e.node}, {text.ago(e.removed_at_ns, now_ns)})" for e in found]
        problem = f"matches {len(found)} entries" if len(found) > 1 else f"may also be on {listed(silent)}"
        raise FailedPrecondition(f"{wanted!r} {problem}; use --node or an id: {text.first_few(choices)}")
    return found[0]


def find_to_restore(items: Sequence[TrashItem], wanted: str, silent: Sequence[str] = ()) -> TrashItem:
    """As `find_entry`, but the name of a removed volume means that volume, not the files that it had earlier."""
    removed = {e.node_id: e.removed_at_ns for e in items if (e.kind, e.name) == (TrashKind.VOLUME, wanted)}

    def is_earlier(item: TrashItem) -> bool:
        return item.kind == TrashKind.REPLACED and item.removed_at_ns < removed.get(item.node_id, 0)

    return find_entry([each for each in items if not is_earlier(each)], wanted, silent)


@trash.command(epilog=example("covey trash ls", "covey trash ls --node w1 --filter kind=volume"))
@filters("name kind", kind=tuple(each.value for each in TrashKind))
@output_format
@click.option("-q", "--quiet", is_flag=True, help="Print only the ids, one per line.")
@no_trunc
@of_nodes
@click.pass_obj
def ls(
    host: Host, filters: Filters, form: str | ListTemplate, quiet: bool, no_trunc: bool, nodes: Sequence[str]
) -> None:
    """List what is in the trash, newest first."""

    def is_wanted(item: TrashItem) -> bool:
        return matches_filters(
            filters, {"name": lambda name: name in item.name, "kind": lambda kind: kind == item.kind}
        )

    async def work() -> None:
        async with choose_nodes(host, nodes) as chosen:
            items, _ = await _read(chosen, sizes=not quiet)
        items, now_ns = list(filter(is_wanted, items)), time.time_ns()
        if quiet:
            echo("".join(f"{each.id}\n" for each in items), nl=False)
        elif isinstance(form, ListTemplate):
            echo(
                form.render([show.fields(each, now_ns) for each in items], show.HEADERS | {"Path": "PATH"}),
                nl=False,
            )
        elif form == "json":
            echo(json_array(list(items)))
        else:
            echo(
                text.table(
                    list(show.HEADERS.values()), [show.row(each, now_ns, whole=no_trunc) for each in items]
                )
            )

    run(work)


@trash.command(
    epilog=example(
        "covey trash restore blog_db blog_uploads", "covey trash restore 3f9a1c0e77b2 --into rescued"
    )
)
@click.argument("entries", nargs=-1, required=True, metavar="ENTRY...")
@click.option(
    "--into",
    metavar="VOLUME",
    help="Restore into this volume. Required for anonymous volumes and containers.",
)
@of_nodes
@click.pass_obj
def restore(host: Host, entries: Sequence[str], into: str | None, nodes: Sequence[str]) -> None:
    """Restore entries, by id or name, into volumes on their nodes.

    A named volume returns with its labels. If the volume exists, its current files go to the trash. A volume in use is
    refused. For a container, the volume gets the files that it had added or changed.
    """
    if into is not None and not is_volume_name(into):
        raise click.UsageError(
            f"--into {into!r} is not a valid volume name; use letters, digits, '_', '.' and '-'"
        )

    async def work() -> None:
        failed = False
        async with choose_nodes(host, nodes) as chosen:
            items, silent = await _read(chosen)
            for item, name in plan_restores(
                [find_to_restore(items, each, silent) for each in entries], into
            ).items():
                try:
                    await _restore(_node_of(chosen, item.node_id), item, name)
                except _OutcomeUnknownError as error:
                    print_error(
                        f"{item.node}: the restore of {item.id} was not confirmed: {error}; it may have succeeded, "
                        "so repeat it only if `covey trash ls` still lists the entry"
                    )
                    failed = True
                except CoveyError as error:
                    print_error(f"{item.node}: cannot restore {item.id}: {error}")
                    failed = True
        if failed:
            raise SomeFailedError

    run(work)


def plan_restores(items: Sequence[TrashItem], into: str | None) -> dict[TrashItem, str]:
    """Name the volume for each entry. Refuses if one has none, or would replace another."""
    targets = dict[tuple[str, str], TrashItem]()
    for item in items:
        if not into and item.kind not in (TrashKind.VOLUME, TrashKind.REPLACED):
            raise InvalidArgument(
                f"{item.id} was not a named volume; name a volume for its files with --into"
            )
        if (other := targets.setdefault((item.node_id, into or item.name), item)) != item:
            raise InvalidArgument(
                f"{other.id} and {item.id} would both go into volume {into or item.name}; restore one of them"
            )
    return {item: name for (_, name), item in targets.items()}


def _node_of(chosen: ChosenNodes, node_id: str) -> ChosenNodes:
    return ChosenNodes(chosen.channel, [each for each in chosen.nodes if each.id == node_id])


async def _restore(chosen: ChosenNodes, item: TrashItem, name: str) -> None:
    copies = await chosen.copies(name)
    found = next((each for each in copies.named(name) if each.node_id == item.node_id), None)
    node = restore_target(chosen, name, found)
    if found is not None and not found.options:  # the node refuses one with options
        print_warnings(not_kept_warnings(found, node))
    request = NodeCallRequest(node_id=node.id, restore_trash=RestoreTrash(id=item.id, name=name))
    try:
        async with call_node(chosen.channel, request) as call:
            response = await anext(call.responses, None)
        if response is None:
            raise _OutcomeUnknownError("the node closed the connection")
        await _wait_until_reported(chosen, copies.locations, name)
    except Unavailable as error:
        raise _OutcomeUnknownError(str(error)) from error
    await tell_outcome(chosen, copies, node, response.volumes, force=False)
    print_warnings(_copy_warnings(item, name, copies.locations or ()))


def _copy_warnings(item: TrashItem, name: str, before: Sequence[VolumeLocation]) -> list[str]:
    """Warn if a service could start on the wrong copy of a restored volume."""
    if item.cause == OLD_COPY_CAUSE and name == item.name:
        problem = f"volume {name} on {item.node} was an old copy, and a new service may now start on it"
    elif any(e.node_id != item.node_id and copy_state(e) is CopyState.CURRENT for e in before):
        problem = f"volume {name} also has data on another node, and a new service may start on that copy"
    else:
        return []
    return [f"{problem}; to choose a copy: covey volume use {name} --node NODE"]


async def _wait_until_reported(
    chosen: ChosenNodes, before: Sequence[VolumeLocation] | None, name: str
) -> None:
    """Wait until the managers know of a restore. A service that is created earlier could start empty on another node."""
    (node,), poll = chosen.nodes, Poll(TAKEOVER_POLL_S, TAKEOVER_WAIT_S)
    earlier = {0, *(each.restored_ns for each in before or () if each.node_id == node.id)}
    while all(e.node_id != node.id or e.restored_ns in earlier for e in await chosen.locations(name) or ()):
        if not await poll.again():
            print_warnings(
                [f"{node_name(node)} has not reported volume {name} yet; tasks may not find it until it has"]
            )
            return


@trash.command(epilog=example("covey trash rm 3f9a1c0e77b2", "covey trash rm --all --node w1"))
@click.argument("entries", nargs=-1, metavar="[ENTRY]...")
@click.option("-a", "--all", "every", is_flag=True, help="Delete all entries.")
@click.option("-f", "--force", is_flag=True, help="With --all, do not ask for confirmation.")
@of_nodes
@click.pass_obj
def rm(host: Host, entries: Sequence[str], every: bool, force: bool, nodes: Sequence[str]) -> None:
    """Delete entries, by id or name. This cannot be undone."""
    if every == bool(entries):
        raise click.UsageError("name the entries to delete, or use --all, but not both")

    async def work() -> None:
        async with choose_nodes(host, nodes) as chosen:
            items, silent = await _read(chosen)
            items = items if every else [find_entry(items, each, silent) for each in entries]
            question = f"Permanently delete {counted(len(items), 'entry', 'entries')} from the trash?"
            if every and items and not force and not click.confirm(question, err=True):
                return
            request = NodeCallRequest(remove_trash=RemoveTrash(ids=[each.id for each in items]))
            asked = [node for node in chosen.nodes if any(each.node_id == node.id for each in items)]
            done = await ask_nodes(chosen.channel, asked, request, limits.volume_work_timeout_s)
        echo("".join(f"{id}\n" for _, answer in done.answers for id in answer.removed.names), nl=False)
        for node, error in done.problems:
            print_error(f"{node_name(node)}: {error}")
        if done.problems or (every and silent):
            raise SomeFailedError

    run(work)
