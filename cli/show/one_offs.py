"""The list of one-off tasks."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from covey.client.one_offs import OneOffTask
from covey.gotemplate import Fields
from covey.model.one_offs import OneOffState, why_ended
from covey.model.states import TaskState
from covey.wording import text
from covey.wording.tasks import ports_of
from covey.wording.text import date

from .jsonable import json_array
from .templates import ListTemplate

_HEADERS = {
    "ID": "ID",
    "Names": "NAME",
    "Image": "IMAGE",
    "Command": "COMMAND",
    "Node": "NODE",
    "Ports": "PORTS",
    "Status": "STATUS",
}
_COMMAND_CHARS = 20


def one_offs_text(
    found: Sequence[OneOffTask],
    nodes: Mapping[str, str],
    form: str | ListTemplate,
    now_ns: int,
    *,
    whole: bool,
) -> str:
    """Return a table, JSON, or the lines of a template, which has Docker's fields. `nodes` has names by id."""
    if form == "json":
        return json_array([_entry(each, nodes) for each in found]) + "\n"
    rows = [_fields(each, nodes, now_ns, whole) for each in found]
    if isinstance(form, ListTemplate):
        return form.render(map(Fields, rows), {**_HEADERS, "Name": "NAME", "State": "STATE"})
    return text.table(tuple(_HEADERS.values()), ([row[key] for key in _HEADERS] for row in rows)) + "\n"


def _fields(item: OneOffTask, nodes: Mapping[str, str], now_ns: int, whole: bool) -> dict[str, str]:
    container = item.spec.task.container
    command = " ".join(shlex.join((*container.command, *container.args)).split())
    return {
        "ID": text.short(item.id, whole),
        "Name": item.name,
        "Names": item.name,
        "Image": container.image,
        "Command": command
        if whole or len(command) <= _COMMAND_CHARS
        else f"{command[: _COMMAND_CHARS - 1]}…",
        "Node": nodes.get(item.task.node_id, text.short(item.task.node_id, whole)),
        "Ports": ports_of(item.detail),
        "State": item.state.value,
        "Status": _status(item, now_ns, whole),
    }


def _status(item: OneOffTask, now_ns: int, whole: bool) -> str:
    status, ended = item.task.status, item.state is OneOffState.EXITED
    since = text.ago(status.at_ns, now_ns)
    if ended:
        said = f"Ended {since}" if status.exit_code is None else f"Exited ({status.exit_code}) {since}"
    elif item.task.silence:
        said = "Unknown: its node is down"
    elif item.state is not OneOffState.RUNNING:
        said = item.state.capitalize()
    elif not item.task.desired_state.wants_up:
        said = "Stopping"
    else:
        said = f"Up {since.removesuffix(' ago')}" if status.state is TaskState.RUNNING else "Starting"
    why = why_ended(item.task) if ended else status.err
    return f"{said} {text.first_line(why, whole)}".rstrip()


def _entry(item: OneOffTask, nodes: Mapping[str, str]) -> dict[str, Any]:
    status = item.task.status
    return {
        "id": item.id,
        "name": item.name,
        "state": item.state.value,
        "since": date(status.at_ns),
        "exit_code": status.exit_code,
        "error": status.err,
        "node": nodes.get(item.task.node_id, item.task.node_id),
        "task_id": item.task.id,
        "ports": item.detail.service.ports,
        "spec": item.spec,
    }
