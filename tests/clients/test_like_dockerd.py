"""Single containers behave as in Docker: the same calls go to dockerd 26 of Debian 13 and to Covey.

`tests/support/docker_api/meant_differences.toml` lists what may differ. `COVEY_E2E_SEED` repeats the random sequences.
"""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from random import Random

import pytest

from tests.support.docker_api.compared_daemon import ComparedDaemon
from tests.support.docker_api.compared_fields import Fields
from tests.support.docker_api.compared_hosts import CALLS, SEQUENCES, Host, hosts
from tests.support.docker_api.comparison import Comparison
from tests.support.docker_api.container_calls import (
    DATABASE,
    FOLDER,
    NO_ANSWER,
    Call,
    connect,
    create,
    disconnect,
    execute,
    fetch,
    health_check,
    listing,
    policy,
    post,
    prune_volumes,
    put,
    read,
    remove,
)
from tests.support.docker_api.meant_differences import meant_differences
from tests.support.docker_api.unix_http import ask
from tests.support.runs.campaign import SEED
from tests.support.waiting import wait_until

__all__ = ["hosts"]  # the fixture

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]


@pytest.fixture
def both(hosts: list[Host], tmp_path: Path) -> Iterator[Comparison]:
    docker, covey = (ComparedDaemon(paths, socket, tmp_path / paths.tag) for paths, socket in hosts)
    with ExitStack() as stack:
        for daemon in (docker, covey):
            stack.callback(daemon.clear)
            daemon.prepare()
            stack.callback(daemon.events.close)
        yield Comparison(docker, covey, [excuse for each in meant_differences() for excuse in each.excuses])


@pytest.mark.parametrize("number", range(SEQUENCES))
@pytest.mark.nightly
def test_random_calls(both: Comparison, number: int) -> None:
    print(f"COVEY_E2E_SEED={SEED}")
    both.run_random(Random(f"{SEED}/{number}"), CALLS)


def reach(name: str, awaited: str = "run") -> Call:
    """Have the container `b` ask another one for a file."""
    return execute("b", f"timeout 5 wget -qO- http://{name}/runs 2>/dev/null || echo {NO_ANSWER}", awaited)


START, STOP, KILL, RESTART, WAIT, PAUSE, UNPAUSE = (
    post(verb, "a") for verb in ("start", "stop", "kill", "restart", "wait", "pause", "unpause")
)
CRASH, CHANGES = post("kill", "a", signal="USR1"), read("changes", "a")
PORT = {"PortBindings": {"80/tcp": [{"HostPort": "8081"}]}}
LIMITS = execute(
    "a",
    "cd /sys/fs/cgroup; cat memory.max cpu.max pids.max "
    "memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us pids/pids.max 2>/dev/null",
    awaited="0",
)
SHARES_AND_SWAP = execute(
    "a",
    "grep Cpus_allowed_list /proc/1/status; cd /sys/fs/cgroup; "
    "cat memory.swap.max cpu.weight memory/memory.memsw.limit_in_bytes cpu/cpu.shares 2>/dev/null",
)
LOG_OPTIONS = {
    "tag": "{{.Name}}/x",
    "labels": "role",
    "env-regex": "^WO",
    "compress": "false",
    "mode": "blocking",
}
FIXED = {
    "files": (
        create("a", Image=DATABASE), put("a", "/site", early="1"), put("a", "/site/data", early="2"), CHANGES, START,
        execute("a", "echo row > /site/data/rows; rm /site/first"), STOP, put("a", "/site/data", late="3"), CHANGES,
        START, KILL, RESTART, RESTART, read("logs", "a", stdout=1, tail=4), prune_volumes(), remove("a", force=1),
        prune_volumes(),
    ),
    "volumes": (
        create("a", host={"Binds": ["new:/site/shared", f"{FOLDER}/new:/site/host"]}, Volumes={"/site/data": {}}),
        START, STOP, put("a", "/site/host", late="1"), listing(volume="new"),
        Call("rm-volume", "", "DELETE", "/volumes/new"), remove("a", v=1), START,
    ),
    "auto-remove": (
        create("a", host={"AutoRemove": True}, Volumes={"/site/data": {}}), START, RESTART,
        post("update", "a", policy("always")), STOP,
    ),
    "on-failure-gives-up": (
        create("a", host=policy("on-failure", 2), Cmd=["runs", *"345678"]), START, WAIT, START, WAIT, START,
    ),
    "on-failure-succeeds": (create("a", host=policy("on-failure", 5), Cmd=["runs", *"30"]), START, WAIT, START, CRASH),
    "always": (
        create("a", host=policy("always"), Cmd=["runs", *"03"]), START, CRASH, read("logs", "a", stdout=1, tail=5),
        STOP, START, KILL, RESTART, post("update", "a", policy("no")), CRASH,
    ),
    "paused": (
        create("a"), PAUSE, WAIT, START, UNPAUSE, PAUSE, PAUSE, START, execute("a", "true"), put("a", "/site", x="1"),
        remove("a"), listing(), UNPAUSE, PAUSE, STOP, START, PAUSE, RESTART, PAUSE, KILL,
    ),
    "ports": (
        create("a", host=PORT, Image=DATABASE, Healthcheck=health_check("false")),
        create("b", host=PORT, Image=DATABASE), START, fetch(8081), post("start", "b"), STOP, fetch(8081, NO_ANSWER),
        post("start", "b"), fetch(8081), START, post("kill", "b"), START, fetch(8081),
    ),
    "names": (  # with this name server, a question for an unknown name stays in the container
        create("a"), create("b", host={"NetworkMode": "front", "Dns": ["127.0.0.1"]}), START, post("start", "b"),
        connect("a", "front", "alias"), reach("alias"), post("rename", "a", name="other"), reach("other"),
        reach("box-a", NO_ANSWER), RESTART, reach("alias"), disconnect("a", "front"), reach("alias", NO_ANSWER),
    ),
    "limits": (
        create("a", host={"PidsLimit": 50}), START, LIMITS,
        post("update", "a", {"Memory": 1 << 26, "MemorySwap": 1 << 26, "NanoCpus": 500_000_000, "PidsLimit": 80}),
        LIMITS, RESTART, LIMITS,
    ),
    "shares-and-swap": (
        create("a", host={"Memory": 1 << 26, "MemorySwap": 1 << 27, "CpuShares": 512, "CpusetCpus": "0"}), START,
        SHARES_AND_SWAP, post("update", "a", {"Memory": 3 << 25, "CpuShares": 2048, "CpusetCpus": "1"}),
        SHARES_AND_SWAP, post("update", "a", {"Memory": 1 << 28, "MemorySwap": 1 << 29}), SHARES_AND_SWAP, RESTART,
        SHARES_AND_SWAP, create("b", host={"MemorySwap": 1 << 27}), create("b", host={"CpusetCpus": "x"}),
        STOP, post("update", "a", {"MemorySwap": -1}), START, SHARES_AND_SWAP,
    ),
    "owners": (
        create("a", User="nobody"), put("a", "/site", True, early="1"), START, put("a", "/site", True, own="2"),
        put("a", "/site", roots="3"), STOP, put("a", "/site", True, late="4"),
    ),
    "log-options": (
        create("a", host={"LogConfig": {"Type": "json-file", "Config": LOG_OPTIONS}}, Labels={"role": "a b,c"}), START,
        read("logs", "a", stdout=1, details=1),
    ),
    "host-network": (
        create("a", host={"NetworkMode": "host"}, Cmd=["grep", "-vw", "m1", "/etc/hosts"]), START,
    ),
    "defaults": (
        create(
            "a", host={"CpuShares": 1024, "CpuPeriod": 100_000}, Image=DATABASE, Entrypoint=[], Env=["WORD"],
            Healthcheck={"Test": ["NONE"]}, Cmd=["sh", "-c", "echo ${ENTERED-unset}; echo ${WORD-unset} >&2"],
        ),
        START, START, read("logs", "a", stderr=1),
    ),
    "paused-with-a-check": (create("a", Image=DATABASE), START, PAUSE, UNPAUSE),
    "renamed-while-stopped": (
        create("a", host={"NetworkMode": "front"}), START, STOP, post("rename", "a", name="other"), START,
    ),
    "no-network": (create("a", host={"NetworkMode": "none"}, Image=DATABASE), START),
    "last-network": (
        create("a", host=PORT, Image=DATABASE), START, disconnect("a", "bridge"), connect("a", "front"), fetch(8081),
        STOP, connect("a", "front"),
    ),
    "no-such-command": (create("a", Cmd=["nosuch"]), START, remove("a")),
}  # fmt: skip


@pytest.mark.parametrize("name", FIXED)
def test_fixed_calls(both: Comparison, name: str) -> None:
    both.run(*FIXED[name])


def between_two_runs(call: Call, daemon: ComparedDaemon) -> Fields:
    """The answer to a call, and the state, while a container that always fails waits for its next start."""

    def attempt() -> Fields:
        before = daemon.inspect("a")
        assert before["State"]["Status"] in ("running", "restarting"), before["State"]
        if before["State"]["Status"] == "running" or before["RestartCount"] < 3:
            return {}
        answer, view = daemon.send(call), daemon.view("a")
        if daemon.inspect("a")["State"] != before["State"]:
            return {}
        answer["runs beyond RestartCount"] = str(view["log.stdout"].count("run") - before["RestartCount"])
        return answer | {field: value for field, value in view.items() if ".Stat" in field}

    return wait_until("a pause between two runs", attempt)


def test_a_container_that_always_fails(both: Comparison) -> None:
    both.run(create("a", host=policy("always"), Cmd=["sh", "-c", "echo run; exit 3"]))
    both.compare_answers(START)
    for call in (listing(), listing(status="restarting"), START, remove("a")):
        print(call)
        both.compare(partial(between_two_runs, call))
    both.compare_answers(STOP)


def test_what_only_covey_refuses(both: Comparison) -> None:
    both.run(create("a", host={"NetworkMode": "front"}), START, STOP)
    for call in (
        create("b", "BOX-A"),
        post("update", "a", {"CpusetMems": "0"}),
        Call("rm-network", "", "DELETE", "/networks/front"),
    ):
        both.compare_answers(call)
        assert both.covey.message, f"the list of differences is out of date: {call}"


@pytest.mark.parametrize("since", ["", "since=0&", "since=1&"])
def test_past_events(both: Comparison, hosts: list[Host], since: str) -> None:
    both.run(create("a"))
    for daemon, (_, socket) in zip((both.docker, both.covey), hosts, strict=True):
        assert daemon.ids["a"].encode() in ask(socket, f"/events?{since}until={time.time():.9f}")[1]


def test_a_difference_is_noticed(both: Comparison) -> None:
    both.run(create("a"))
    both.covey.send(put("a", "/site", first="changed"))
    with pytest.raises(pytest.fail.Exception, match=r"files.site/first: dockerd .*image.*, Covey .*changed"):
        both.compare(lambda daemon: daemon.view("a"))
