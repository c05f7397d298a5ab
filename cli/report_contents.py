"""Gathers the texts of `covey system report` from the managers, the nodes and this host.

* `summary.txt`: what looks wrong.
* `cluster/*.txt`: the output of commands such as `info`, `node ls`, `service ps`, `service why` and `system audit`, and
  the events of the last hour. `store.txt` says how much the managers store for each kind of object.
* `cluster/services.json`: the settings of the services, without the values that may be secret.
* `nodes/HOSTNAME-ID/`: the recent log and the metrics of each of the node's processes, a description of the host
  (`host.txt`), and the node's settings (`node.json`).
"""

import io
import re
import time
from collections.abc import Awaitable, Mapping, Sequence
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import replace as replace_in
from functools import partial
from typing import TypeVar

from msgspec.structs import replace

from cli.app import run, run_command
from cli.show.audit import audit_text
from cli.show.report import (
    ReportFacts,
    explanations_text,
    service_problem,
    services_json,
    store_text,
    summary_text,
)
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host, Staleness
from covey.client.views import AuditedNode, ClusterDescription, Explanation, ServiceDetail
from covey.errors import CoveyError, PermissionDenied
from covey.io.host_description import describe_host
from covey.model.diagnosis.host_files import redact
from covey.model.nodes import node_config
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Task
from covey.version import VERSION

T = TypeVar("T")

_WITHOUT_MANAGER = {"info.txt": "info --stale", "local-audit.txt": "system audit --local"}
_WITHOUT_QUORUM = {
    "managers.txt": "cluster status",
    "nodes.txt": "node ls --stale",
    "services.txt": "service ls --stale",
    "networks.txt": "network ls --stale",
}
_WITH_QUORUM = {"settings.txt": "cluster update", "events.txt": "events --since 1h --until 0s"}
_EXPLAINED = 20  # services with a problem
_LISTED = 200  # services whose tasks are listed, those with a problem first
_UNSAFE = re.compile(r"[^\w.-]|^\.+", re.ASCII)


def gather(host: Host) -> tuple[Mapping[str, str], Sequence[str]]:
    """Return the texts of the report by the names of their files, and what did not answer, with the reasons."""
    facts = run(partial(_ask_cluster, host))
    facts = replace(facts, description=_with_own_host(host, facts.description))
    audit, files = facts.description.audit, facts.description.files
    contents = {
        "summary.txt": summary_text(facts),
        "cluster/audit.txt": audit_text(audit, repair=False) + "\n",
        "cluster/why.txt": explanations_text(facts),
        "cluster/services.json": services_json(facts.services),
        "cluster/store.txt": store_text(facts.description.store),
    }
    commands = dict(_WITHOUT_MANAGER)
    if facts.status is not None:
        commands |= _WITHOUT_QUORUM | (_WITH_QUORUM if facts.status.has_quorum else {})
    contents |= {f"cluster/{name}": _output_of(host, *line.split()) for name, line in commands.items()}
    if services := sorted(facts.services, key=lambda each: not _has_problem(facts, each))[:_LISTED]:
        names = (each.service.name for each in services)
        contents["cluster/tasks.txt"] = _output_of(host, "service", "ps", "--stale", "--no-trunc", *names)
    for node in audit.nodes:
        folder = f"nodes/{_file_name(f'{node.hostname}-{node.node_id[:6]}'.rstrip('-'))}"
        for file in files.get(node.node_id, ()):
            contents[f"{folder}/{_file_name(file.name)}"] = file.text
    silent = [
        f"{each.hostname or each.node_id}: {each.unanswered}" for each in audit.nodes if each.unanswered
    ]
    most = limits.report_text_chars_max
    contents = {name: redact(text[:most]) for name, text in contents.items() if text.strip()}
    return contents, [*facts.errors, *silent]


async def _ask_cluster(host: Host) -> ReportFacts:
    """Read from a manager what the summary needs. Reads may be stale, so most of them need no quorum."""
    errors = list[str]()
    facts = ReportFacts(now_ns=time.time_ns(), version=VERSION)

    async def read(what: str, call: Awaitable[T], otherwise: T) -> T:
        try:
            return await call
        except CoveyError as error:
            errors.append(f"{what}: {error}")
            return otherwise

    async def explain(cluster: ClusterClient) -> dict[str, Explanation]:
        ids = [each.service.id for each in facts.services if _has_problem(facts, each)][:_EXPLAINED]
        return {id: await read(f"why {id}", cluster.explain(id), Explanation()) for id in ids}

    try:
        async with connect(replace_in(host, stale=Staleness())) as cluster:
            tasks = dict[str, list[Task]]()
            for task in await read("tasks", cluster.tasks(), []):
                tasks.setdefault(task.service_id, []).append(task)
            facts = replace(
                facts,
                tasks=tasks,
                status=await read("managers", cluster.status(), None),
                nodes=await read("nodes", cluster.nodes(), []),
                services=await read("services", cluster.services(), []),
            )
            facts = replace(
                facts,
                explanations=await explain(cluster),
                description=await read("audit and logs of nodes", cluster.describe(), ClusterDescription()),
            )
    except PermissionDenied:
        raise  # this user may not read this host's files either
    except CoveyError as error:
        errors.append(str(error))
    return replace(facts, errors=errors)


def _has_problem(facts: ReportFacts, detail: ServiceDetail) -> bool:
    return bool(service_problem(detail, facts.tasks.get(detail.service.id, ()), facts.now_ns))


def _with_own_host(host: Host, description: ClusterDescription) -> ClusterDescription:
    """Add this host's logs if its agent did not send them: they can be read without any process."""
    if host.remote is not None:
        return description
    run_dir = host.daemon_socket.parent
    try:
        own = node_config.load(run_dir / "node.json")
    except (CoveyError, OSError):
        own = NodeConfig("", str(run_dir), node_name="this-host")  # it is in no cluster
    if description.files.get(own.node_id):
        return description
    files = {**description.files, own.node_id: describe_host(run_dir, limits.report_node_bytes_max)}
    audit = description.audit
    if own.node_id not in {each.node_id for each in audit.nodes}:
        node = AuditedNode(own.node_id, own.node_name, unanswered="no manager could reach it")
        audit = replace(audit, nodes=(*audit.nodes, node))
    return replace(description, audit=audit, files=files)


def _output_of(host: Host, *words: str) -> str:
    """Return what a command prints, below the command itself, as people show it to each other."""
    address = str(host.remote or f"unix://{host.daemon_socket}")
    output = io.StringIO()
    with redirect_stdout(output), redirect_stderr(output):
        run_command(["--host", address, *words])
    return f"$ covey {' '.join(words)}\n{output.getvalue()}"


def _file_name(text: str) -> str:
    """Return a name that is safe in every directory, whatever a node calls itself."""
    return _UNSAFE.sub("_", text)
