"""The parts of Covey that `log-level` can name: its Python modules, also by the names they had in earlier releases.

A setting that coveyd refuses keeps it from starting. So when a module is moved or deleted, its old name goes into
`_MOVED` or `_DELETED`; `tests/unit/io/test_log_parts.py` fails until it has.
"""

import re
from pathlib import Path

PACKAGES = ("agent", "covey", "gateway", "manager", "node")
_NAME = re.compile(r"[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)*")
_ROOT = Path(__file__).parents[2]

_MOVED = {
    "covey.cli.late_group": "covey.cli.lazy_group",
    "covey.cli.show.expired_nodes": "covey.wording.expired_nodes",
    "covey.cli.show.history": "covey.wording.history",
    "covey.cli.show.networks": "covey.wording.networks",
    "covey.cli.show.plan": "covey.wording.plan",
    "covey.cli.show.runs": "covey.wording.runs",
    "covey.cli.show.sizes": "covey.wording.sizes",
    "covey.cli.show.tasks": "covey.wording.tasks",
    "covey.cli.show.text": "covey.wording.text",
    "covey.cli.show.timeline": "covey.wording.timeline",
    "covey.cli.show.usage": "covey.wording.usage",
    "covey.cli.show.volumes": "covey.wording.volumes",
    "covey.cli.show.why": "covey.wording.why",
    "covey.cli.volume_copies": "covey.wording.volume_copies",
    "covey.docker_json.parse.overlay": "covey.docker_json.parse.merge",
    "covey.io.tag_digests": "manager.api.registries.tag_digests",
    "manager.audit": "manager.api.audit",
    "manager.backup": "manager.api.backup",
    "manager.bootstrap": "manager.group.bootstrap",
    "manager.ca.client_certificates": "manager.api.remote_access.client_certificates",
    "manager.ca.remote_access_server": "manager.api.remote_access.remote_access_server",
    "manager.control.containers": "covey.validation.containers",
    "manager.control.lookup": "manager.store.lookup",
    "manager.control.networks.ipam": "covey.validation.ipam",
    "manager.control.networks.macvlan": "covey.validation.macvlan",
    "manager.control.networks.validate": "covey.validation.networks",
    "manager.control.placement": "covey.validation.placement",
    "manager.control.rollouts": "covey.validation.rollouts",
    "manager.control.validate": "covey.validation.validate",
    "manager.scheduler.capacities": "manager.scheduler.answer_cache",
    "manager.control.validation_errors": "covey.validation.errors",
    "manager.diagnostics": "manager.control.diagnostics",
    "manager.dryrun": "manager.control.dryrun",
    "manager.feed": "manager.api.feed",
    "manager.feed.visible": "manager.control.visible",
    "manager.forwarding": "manager.api.forwarding",
    "manager.leadership": "manager.group.leadership",
    "manager.log_backend": "manager.group.log_backend",
    "manager.logs": "manager.api.logs",
    "manager.node_calls": "manager.api.node_calls",
    "manager.registries": "manager.api.registries",
    "manager.roles": "manager.group.roles",
    "manager.status": "manager.api.status",
    "manager.tracing": "manager.metrics.tracing",
    "manager.tunnels": "manager.leader.tunnels",
}
_DELETED = frozenset(
    """
    agent.dns.fake_names agent.images.fake_images agent.network.fake_networks agent.runtime.fake_runtime
    agent.runtime.fake_volumes agent.runtime.faulty_runtime agent.tunnels.fake_tunnels manager.raft.fake_disk
    manager.raft.faulty_disk manager.raft.io.loopback manager.roles.fake_group manager.store.log.fake_log
    manager.store.log.faulty_log manager.orchestrator.first_tasks manager.store.new_tasks
    covey.io.kept_connections covey.io.partial_import manager.raft.io.wal
    covey.cli.late_modules covey.wire.daemon_service covey.wire.direct_channel covey.wire.event_loop covey.wire.http2
    """.split()
)


def find_loggers(part: str) -> list[str]:
    """Return the loggers whose level a part sets, with what has moved out of it; none if there is no such part."""
    if part in _DELETED:
        return [part]
    old = max((each for each in _MOVED if _is_within(part, each)), key=len, default="")
    name = _MOVED[old] + part.removeprefix(old) if old else part
    if not _is_module(name):
        return []
    moved_out = (new for each, new in _MOVED.items() if _is_within(each, part) and not _is_within(new, name))
    return [name, *moved_out]


def _is_within(name: str, package: str) -> bool:
    return f"{name}.".startswith(f"{package}.")


def _is_module(name: str) -> bool:
    if not _NAME.fullmatch(name) or name.partition(".")[0] not in PACKAGES:
        return False
    path = _ROOT.joinpath(*name.split("."))
    return (path / "__init__.py").is_file() or path.with_suffix(".py").is_file()
