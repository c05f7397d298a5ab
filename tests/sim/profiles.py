"""The profiles of runs: which requests the clients send, and which faults the orchestration profiles inject."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.sim import canaries, file_requests, networks, requests, volume_requests
from tests.sim.client import Client

if TYPE_CHECKING:
    from tests.sim.faults import Faults

ORCHESTRATION = ("rollout", "drain", "jobs", "secrets", "data", "automatic", "networks")
WITH_AGENTS = ("cluster", "operator", *ORCHESTRATION)

Request = Callable[[Client], None]

_REGISTER_REQUESTS: tuple[Request, ...] = (Client.write, Client.read)
_REQUESTS: dict[str, tuple[tuple[int, Request], ...]] = {
    "rollout": (
        (4, requests.create),
        (6, requests.change_image),
        (1, requests.fix_image),
        (2, requests.scale),
        (1, requests.roll_back),
        (1, requests.resume),
        (1, requests.restart),
        (1, requests.stop_or_start),
        (1, requests.remove),
    ),
    "drain": (
        (3, requests.create),
        (5, requests.change_availability),
        (1, requests.change_label),
        (1, requests.change_image),
        (1, requests.fix_image),
        (1, requests.scale),
        (1, requests.stop_or_start),
    ),
    "jobs": (
        (4, requests.create_job),
        (1, requests.change_image),
        (1, requests.restart),
        (1, requests.stop_or_start),
        (1, requests.remove),
        (1, requests.change_availability),
    ),
    "secrets": (
        (3, requests.create),
        (1, requests.change_image),
        (1, requests.fix_image),
        (2, requests.roll_back),
        (1, requests.remove),
        (3, file_requests.create),
        (4, file_requests.add_version),
        (2, file_requests.remove),
        (2, file_requests.change_secrets),
    ),
    "data": (
        (5, volume_requests.create),
        (1, volume_requests.create_site),
        (2, volume_requests.remove_and_create),
        (1, volume_requests.start_empty),
        (2, requests.change_image),
        (2, requests.fix_image),
        (3, requests.scale),
        (1, requests.roll_back),
        (1, requests.stop_or_start),
        (2, requests.change_availability),
        (1, requests.change_label),
    ),
    "networks": ((3, networks.deploy), (2, networks.remove), (1, requests.restart)),
    "automatic": (
        (5, requests.create),
        (2, requests.create_job),
        (2, canaries.promote),
        (1, requests.restart),
        (2, requests.change_image),
        (4, requests.fix_image),
        (1, requests.scale),
        (1, requests.roll_back),
        (1, requests.stop_or_start),
        (1, requests.change_availability),
    ),
}


def requests_of(profile: str, changes: int) -> tuple[Request, ...]:
    """Return a profile's requests, each repeated according to its weight."""
    if profile in _REQUESTS:
        return _REGISTER_REQUESTS + tuple(
            request for weight, request in _REQUESTS[profile] for _ in range(weight)
        )
    requests = (Client.write,) * 5 + (Client.read,) * 5 + (Client.promote_or_demote,) * changes
    return requests + (Client.create,) * 2 + (Client.scale,) if profile == "cluster" else requests


def configure_orchestration(faults: "Faults") -> None:
    """Configure an orchestration run: it is longer, has fewer requests, and injects faults into nodes."""
    rng, profile = faults.rng, faults.world.profile
    faults.affect_agents, faults.nodes = True, rng.choice((3, 4, 5))
    faults.managers, faults.role_change_weight = 3, 0
    faults.duration_ms, faults.interval_ms = rng.choice((15_000, 30_000)), rng.choice((1500, 3000))
    faults.request_interval_ms, faults.services_max = (200.0, 3_000.0), 4
    if profile in ("secrets", "data", "networks"):
        faults.request_interval_ms = (50.0, 1_000.0)  # so that many requests arrive during rollouts
    if profile == "automatic":  # what services do by themselves takes time
        faults.duration_ms, faults.interval_ms, faults.request_interval_ms = 40_000, 4_000, (500.0, 6_000.0)
    faults.world.network.stream_delay_ms_max = 300.0
    nodes, partitions, leaders = (
        [faults.crash_node] * 4 + [faults.restart_agent] * 2,
        [faults.partition_agent] * 4
        + [faults.isolate] * 2
        + [faults.partition_one_way, faults.partition_all_agents],
        [faults.crash] * 4 + [faults.transfer_leadership] * 2 + [faults.stall, faults.slow_disk],
    )
    mixed = {
        "rollout": [*nodes, faults.partition_agent, faults.crash],
        "drain": [*partitions, faults.restart_agent, faults.crash],
        "jobs": [*leaders, faults.crash_node, faults.partition_agent],
        "secrets": [*leaders, *nodes],
        "data": [*nodes, *partitions[:5], faults.crash, faults.transfer_leadership],
        "networks": [
            *partitions[:4] * 2,
            faults.crash_node,
            faults.restart_agent,
            faults.crash,
            faults.crash,
        ],
        "automatic": [*leaders, *nodes, *partitions[:2]],
    }
    faults.kinds = mixed[profile] + [faults.heal] * 3 + [faults.kill_conmon, faults.skew_clock]


def configure_operator(faults: "Faults") -> None:
    """Configure a run of the profile "operator": few hosts, and calm times between the faults."""
    rng = faults.rng
    faults.affect_agents, faults.nodes, faults.role_change_weight = True, rng.choice((2, 3, 3)), 0
    faults.managers = rng.choice((1, 1, 1, 1, 3))
    faults.duration_ms = 45_000 if faults.managers == 1 else 25_000
    faults.interval_ms, faults.entries_between_snapshots = rng.choice((6_000, 15_000, 60_000)), 200
    faults.world.network.stream_delay_ms_max = 300.0
    faults.kinds = [faults.crash] * 3 + [faults.crash_node] * 2
    faults.kinds += [faults.restart_agent, faults.partition_agent, faults.transfer_leadership]


def configure_slow(faults: "Faults") -> None:
    """Configure a run of the profile "slow": it is long, with few faults and requests."""
    faults.role_change_weight, faults.duration_ms, faults.interval_ms = 0, 40_000, 5_000
    faults.request_interval_ms = (200.0, 3_000.0)
    faults.kinds = [
        faults.crash,
        faults.isolate,
        faults.heal,
        faults.transfer_leadership,
        faults.use_cheap_hosts,
    ]
