"""What notifications cost the leader of a large cluster at rest, in CPU time, with that of the processes that it starts.

    python -m tests.bench.notifying_at_rest NODES TASKS [--rounds 2]

Each round has a minute without notifications, and one with mail, a webhook and a heartbeat.
"""

import argparse
import os
import tempfile
import time
from functools import partial
from pathlib import Path

from covey import limits
from covey.io.process import stat_after_name
from devcluster import cluster, namespaces
from devcluster.paths import OUTSIDE, address_of
from tests.bench.large_cluster import large_cluster
from tests.support.monitoring.receivers import receivers
from tests.support.waiting import wait_until


def _cpu_s(pid: int) -> float:
    fields = stat_after_name(pid)
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure what notifications cost a leader at rest.")
    parser.add_argument("nodes", type=int)
    parser.add_argument("tasks", type=int)
    parser.add_argument("--rounds", type=int, default=2)
    asked = parser.parse_args()
    with large_cluster() as large, tempfile.TemporaryDirectory() as folder:
        outside = partial(namespaces.command, large.paths.netns(OUTSIDE))
        covey = partial(cluster.covey, large.paths, large.leader)
        large.join(asked.nodes)
        large.deploy(asked.tasks)
        pid, used_s = large.pids()[large.leader], {"none": 0.0, "alerts": 0.0}
        with receivers(Path(folder), address_of(OUTSIDE), outside) as inbox:
            (urls := Path(folder, "urls")).write_text(
                f"{inbox.hook}\n{inbox.mail}\nheartbeat={inbox.heartbeat}"
            )
            covey("secret", "create", "alerts", str(urls))
            for secret in [*used_s] * asked.rounds:
                calls = len(inbox.got("GET")) + (secret != "none")
                covey("cluster", "update", "--notify", secret)
                wait_until("the first heartbeat", lambda calls=calls: len(inbox.got("GET")) >= calls)
                time.sleep(
                    limits.notify_heartbeat_s / 12
                )  # so the minute has the second one, and not the first
                before_s = _cpu_s(pid)
                time.sleep(limits.notify_heartbeat_s)
                used_s[secret] += (spent_s := _cpu_s(pid) - before_s)
                print(f"--notify {secret}: {spent_s:.2f} CPU s in a minute", flush=True)
            print(f"with against without: {used_s['alerts'] / used_s['none']:.3f}")
            print(f"heartbeats: {len(inbox.got('GET'))}; messages: {inbox.titles('POST')}")
        print(f"marked as down: {len(large.marked_down())}")


if __name__ == "__main__":
    main()
