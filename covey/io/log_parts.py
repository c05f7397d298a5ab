"""The parts of Covey that `log-level` can name: its Python modules.

`_MOVED` has the old names that release 0.3.0 took for parts of the manager, and gets no more rows: coveyd warns of a
part that it does not know, and starts. When a module on the right moves again, correct its name there.
"""

from pathlib import Path

PACKAGES = ("agent", "covey", "gateway", "manager", "node")
_ROOT = Path(__file__).parents[2]

_MOVED = {
    "covey.io.tag_digests": "manager.api.registries.tag_digests",
    "manager.audit": "manager.api.audit",
    "manager.backup": "manager.api.backup",
    "manager.bootstrap": "manager.group.bootstrap",
    "manager.ca.client_certificates": "manager.api.remote_access.client_certificates",
    "manager.ca.remote_access_server": "manager.api.remote_access.remote_access_server",
    "manager.control.lookup": "manager.store.lookup",
    "manager.scheduler.capacities": "manager.scheduler.placement",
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


def find_loggers(part: str) -> list[str]:
    """Return the loggers whose level a part sets, with what has moved out of it; none if there is no such part."""
    old = max((each for each in _MOVED if _is_within(part, each)), key=len, default="")
    name = _MOVED[old] + part.removeprefix(old) if old else part
    if not _is_module(name):
        return []
    moved_out = (new for each, new in _MOVED.items() if _is_within(each, part) and not _is_within(new, name))
    return [name, *moved_out]


def _is_within(name: str, package: str) -> bool:
    return f"{name}.".startswith(f"{package}.")


def _is_module(name: str) -> bool:
    if name.partition(".")[0] not in PACKAGES:
        return False
    path = _ROOT.joinpath(*name.split("."))
    return (path / "__init__.py").is_file() or path.with_suffix(".py").is_file()
