"""Makes up a week of usage history, written by the agent's own code, and gives it to a node."""

import math
import os
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random

from agent.history.history_file import HistoryFile
from agent.history.minute import NODE, Minute
from covey import limits
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.waiting import TIMEOUT_S

WEEK_S = 7 * 86_400
MadeUpFigures = dict[str, dict[str, float]]


def write_week(
    path: Path,
    services: Sequence[str],
    until_s: int,
    change: Callable[[int, MadeUpFigures], None] = lambda _at_s, _sample: None,
) -> None:
    """All services are busy, more so by day. `change` gets the services' figures per second; no service: an outage."""
    file, rng, at_s = HistoryFile(path, WEEK_S), Random(path.name), (until_s - WEEK_S) // 3_600 * 3_600
    while at_s + 60 <= until_s:
        is_old = at_s - at_s % 3_600 + 3_600 <= until_s - limits.usage_history_minutes_kept_s - 3_600
        step_s = 600 if is_old else 60  # their minutes would be deleted anyway
        daytime = 1.2 - math.cos(at_s / 86_400 * 2 * math.pi)
        sample = {name: _figures(daytime * rng.uniform(0.7, 1.3), n) for n, name in enumerate(services)}
        change(at_s, sample)
        if sample:
            node = {"disk_free": 40e9 - at_s % WEEK_S * 2e4, "memory": 2.0**29}
            for metric, value in (each for figures in sample.values() for each in figures.items()):
                node[metric] = node.get(metric, 0) + value * (not metric.endswith("_limit"))
            minute = Minute(at_s)
            for share in (0.8, 1.2):
                minute.add(
                    {name: _half(each, step_s, share) for name, each in {**sample, NODE: node}.items()},
                    step_s / 2,
                )
            file.add(minute)
        at_s += step_s
    file.close()


def bad_night(spike_s: int) -> Callable[[int, MadeUpFigures], None]:
    """An outage of an hour; an hour later, `report` is very busy for ten minutes, and is killed for memory."""

    def change(at_s: int, sample: MadeUpFigures) -> None:
        if spike_s <= at_s < spike_s + 600:
            ends = at_s == spike_s + 540
            sample["report"] |= {"cpu": 1.5e6, "memory": 2.0**29, "oom_kills": ends, "restarts": ends}
        elif spike_s - 7_200 <= at_s < spike_s - 3_600:
            sample.clear()

    return change


def _figures(load: float, number: int) -> dict[str, float]:
    traffic = {"received": 4e4 * load, "sent": 3e5 * load, "read": 2e4 * load, "written": 6e4 * load}
    levels = {
        "memory": 2**20 * (60 + 30 * (number % 5) + 8 * load),
        "memory_limit": 2.0**29,
        "cpu_limit": 2e9,
    }
    return {"cpu": 5e4 * load, "requests": 12 * load, "server_errors": 0.05 * load, **traffic, **levels}


def _half(figures: dict[str, float], step_s: int, share: float) -> dict[str, float]:
    """Restarts and kills are numbers, and fall into the second half."""
    factors: dict[str, float] = dict.fromkeys(("memory", "memory_limit", "cpu_limit", "disk_free"), 1.0)
    factors |= dict.fromkeys(("restarts", "oom_kills"), share > 1)
    return {name: value * factors.get(name, share * step_s / 2) for name, value in figures.items()}


def history_file(dev: DevCluster, node: str) -> Path:
    return dev.paths.state(node) / "agent" / "usage.db"


def give_history(dev: DevCluster, node: str, file: Path) -> None:
    """Replace the history of a node. Its agent restarts twice."""
    with dev.having(node, usage_history="0"):
        assert f"node {node}: its setting usage-history is 0" in stats_warnings(dev)
        dev.until("the removal of the history", lambda: not history_file(dev, node).exists())
        shutil.copy(file, history_file(dev, node))


def stats_warnings(dev: DevCluster, node: str = "m1") -> str:
    """What `covey stats --since` prints on stderr, without notes."""
    variables = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket(node)}"}
    lines = warm_covey.run(("stats", "--since", "1h"), variables, TIMEOUT_S).stderr.splitlines(keepends=True)
    return "".join(each for each in lines if not each.startswith("Note: "))
