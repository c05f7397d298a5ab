"""runc and crun on a host of `tests/hosts`. Dev nodes have this machine's cgroups, which crun may refuse."""

import time

import pytest

from tests.bench.figures import QUICK, REPEATS, Benchmark
from tests.support.hosts.systemd_hosts import APT, WEB, Host, new_hosts, prepare

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]

TASKS = 10 if QUICK else 100


def cpu_s(host: Host) -> float:
    return int(host.run("grep usage_usec /sys/fs/cgroup/cpu.stat").split()[1]) / 1e6


def test_starts(table: Benchmark) -> None:
    table.workload = (
        "One manager on a [Debian 13 host with systemd](../contributing/index.md#hosts-with-systemd), whose cgroup "
        "v2 has no "
        f"controllers. A service on an overlay network is scaled up by {TASKS} tasks, with each runtime in turn. The "
        "CPU time is the whole host's."
    )
    with new_hosts() as hosts:
        (host,) = hosts.cluster(prepare())
        host.run(f"{APT} install --no-install-recommends crun runc; covey network create bench")
        options = (
            "--network bench --update-monitor 1ms --stop-signal KILL --no-healthcheck --entrypoint sleep"
        )
        for runtime, diversion in [("runc", "--add"), ("crun", "--remove")] * REPEATS:
            host.run(f"dpkg-divert --local --rename {diversion} /usr/bin/crun && systemctl restart coveyd")
            host.until("covey node ls | grep Ready")
            host.run(f"covey service create --name many {options} {WEB} 1000000")
            row = f"{runtime} {host.run(f'{runtime} --version').split()[2]}"
            used_s, began_s = cpu_s(host), time.monotonic()
            host.run(f"covey service scale many={1 + TASKS}")
            table.add(row, "Time", "s", time.monotonic() - began_s)
            table.add(row, "CPU time", "s", cpu_s(host) - used_s)
            assert host.run("pgrep -ax conmon").count(f"bin/{runtime} ") == 1 + TASKS
            host.run("covey service rm many")
            host.until('test -z "$(ls /run/covey/runtime)"')
