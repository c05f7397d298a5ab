"""`covey run` on real nodes: streams, terminals and signals, and that no kill starts a command twice."""

import asyncio
import os
import random
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from covey.client.cluster import ClusterClient
from covey.client.one_offs import OneOffs
from covey.model.objects import Task
from covey.model.one_offs import as_one_off
from covey.model.specs import ContainerSpec, Mount, Placement, ServiceSpec, TaskSpec
from devcluster import members, nodes
from devcluster.fabric import Fabric
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands.terminal_session import in_terminal

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

COVEY = (sys.executable, "-m", "cli")
TIMEOUT_S = 120
ON_W1 = ("--constraint", "node.hostname==w1")


def host_of(dev: DevCluster, node: str = "m1") -> dict[str, str]:
    return {"COVEY_HOST": f"unix://{dev.paths.socket(node)}"}


def covey(dev: DevCluster, *words: str, given: bytes = b"") -> tuple[int, bytes, bytes]:
    done = subprocess.run(
        [*COVEY, *words],
        input=given,
        capture_output=True,
        timeout=TIMEOUT_S,
        env=os.environ | host_of(dev),
        check=False,
    )
    return done.returncode, done.stdout, done.stderr


@contextmanager
def running(dev: DevCluster, *words: str, node: str = "m1") -> Iterator["subprocess.Popen[bytes]"]:
    """`covey run` with a command that prints `ready`, from then on."""
    pipe = subprocess.PIPE
    with subprocess.Popen(
        [*COVEY, "run", "-q", *words],
        stdin=pipe,
        stdout=pipe,
        stderr=pipe,
        bufsize=0,
        env=os.environ | host_of(dev, node),
    ) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == b"ready\n"
            yield process
        finally:
            process.kill()


def counted(dev: DevCluster, folder: Path) -> tuple[str, ...]:
    """The end of a command line that adds a line to the file `starts`, and exits with 7 once there is a file `end`."""
    script = "echo >> /m/starts; echo ready; until [ -e /m/end ]; do sleep 0.1; done; exit 7"
    return "-v", f"{folder}:/m", "--stop-timeout", "1", dev.tools, "sh", "-c", script


def states(dev: DevCluster) -> dict[str, str]:
    return {row["name"]: row["state"] for row in dev.rows("ps", "--all")}


def test_a_command_runs_with_its_callers_streams(dev: DevCluster) -> None:
    script = "cat; echo err >&2; exit 3"
    done = covey(dev, "run", "-qi", "--rm", dev.tools, "sh", "-c", script, given=b"a\0b")
    assert done == (3, b"a\0b", b"err\n")
    assert not states(dev)


@pytest.mark.campaign
def test_the_life_of_a_named_task(dev: DevCluster) -> None:
    script = "echo x >> /d/runs; wc -l < /d/runs"
    assert covey(dev, "run", "-q", "--name", "a", "-v", "kept:/d", dev.tools, "sh", "-c", script) == (
        0,
        b"1\n",
        b"",
    )
    assert covey(dev, "start", "-a", "a") == (0, b"2\n", b"")
    assert covey(dev, "logs", "-f", "a") == (0, b"1\n2\n", b"")
    assert covey(dev, "run", "--name", "a", dev.tools, "true")[0] == 125
    dev.covey("run", "-d", "--name", "w", "-p", "8080:80", "--restart", "always", f"{dev.web}:1")
    dev.until("its port", lambda: dev.answers("w2", 8080))
    assert covey(dev, "exec", "w", "echo", "in")[1] == b"in\n"
    assert "container is running" in dev.refused("rm", "w")
    dev.covey("stop", "-t", "0", "w")
    assert states(dev) == {"a": "exited", "w": "exited"}
    dev.covey("container", "start", "w")
    assert dev.covey("container", "prune", "-f").split() == ["a"]
    dev.covey("rm", "-f", "w")
    dev.covey("run", "-d", "--rm", dev.tools, "sleep", "1")
    dev.until_none("single containers", lambda: states(dev))
    for words, code, why in (
        ((dev.tools, "nosuch"), 127, b"not found"),
        ((dev.tools, "/etc"), 126, b"permission denied"),
        ((f"{dev.web}:nosuch",), 125, b"no such image or tag"),
        (("--constraint", "node.labels.a==b", dev.tools, "true"), 125, b"needs node.labels.a == b"),
    ):
        done = covey(dev, "run", *words)
        assert (done[0], why in done[2]) == (code, True), done
    assert not states(dev), "what could not be prepared does not keep its name"


@pytest.mark.campaign
def test_no_byte_is_lost(dev: DevCluster) -> None:
    for number in range(15):
        assert covey(dev, "run", "-q", "--rm", dev.tools, "printf", str(number)) == (0, b"%d" % number, b"")
    data = random.Random(7).randbytes(50_000_000)  # more than its log keeps
    assert covey(dev, "run", "-qi", "--rm", dev.tools, "cat", given=data) == (0, data, b"")
    assert covey(dev, "run", "-qi", "--rm", dev.tools, "head", "-c", "3", given=data) == (0, data[:3], b"")
    # The command is killed while its caller reads nothing. That must not hold up its exit code.
    script = "echo ready; timeout 2 cat /dev/zero; exit 4"
    with running(dev, "--name", "slow", dev.tools, "sh", "-c", script) as process:
        dev.until("its end", lambda: states(dev) == {"slow": "exited"})
        assert [row["exit_code"] for row in dev.rows("ps", "--all")] == [4]
        assert len(process.communicate(timeout=TIMEOUT_S)[0]) > 256 * 1024
        assert process.returncode == 4


@pytest.mark.campaign
def test_terminal_and_signals(dev: DevCluster) -> None:
    with in_terminal(
        [*COVEY, "run", "-it", "--rm", dev.tools, "sh", "-c", "stty size; exec sh"], host_of(dev)
    ) as session:
        session.expect("30 100\r\n")
        session.resize(44, 99)
        until = "until [ \"$(stty size)\" = '44 99' ]; do sleep 0.1; done"
        session.type(f"{until}; sh -c 'echo resi\"\"zed; exec sleep 3600'\r")
        session.expect("resized")
        session.type("\x03")
        session.expect("^C")
        session.type("exit 5\r")
        assert session.end() == 5
    dev.covey("run", "-dit", "--rm", "--name", "shell", dev.tools, "sh")
    with in_terminal([*COVEY, "attach", "shell"], host_of(dev)) as session:
        session.type("stty size; exit 6\r")
        session.expect("30 100\r\n")
        assert session.end() == 6
    script = "trap 'echo $((n += 1))' INT; trap 'exit 3' TERM; echo ready; while :; do sleep 0.1; done"
    with running(dev, "--rm", dev.tools, "sh", "-c", script) as process:
        process.terminate()
        assert process.wait(TIMEOUT_S) == 3
    with running(dev, "--rm", dev.tools, "sh", "-c", script) as process:
        assert process.stdout is not None
        for line in (b"1\n", b"2\n", b""):
            process.send_signal(signal.SIGINT)
            assert process.stdout.readline() == line
        assert process.wait(TIMEOUT_S) == 137
    assert not states(dev)


@pytest.mark.campaign
def test_a_task_like_a_service_of_a_stack(dev: DevCluster, tmp_path: Path) -> None:
    (tmp_path / "password").write_text("geheim")
    web = f"image: {dev.web}:1, environment: [A=1], secrets: [password], stop_grace_period: 1s"
    file = tmp_path / "stack.yml"
    file.write_text(f"services: {{web: {{{web}}}}}\nsecrets: {{password: {{file: ./password}}}}\n")
    dev.covey("stack", "deploy", "-c", str(file), "shop")
    dev.covey("run", "-d", "--name", "twin", "--like", "shop_web")
    script = "echo $A; cat /run/secrets/password; echo; for i in 1 2 3 4 5 6 7 8; do wget -qO- web; done"
    code, out, err = covey(dev, "run", "--rm", "--like", "shop_web", "--entrypoint", "sh", "--", "-c", script)
    variable, secret, *answers = out.splitlines()
    assert (code, variable, secret) == (0, b"1", b"geheim"), err
    assert (len(answers), len(set(answers))) == (8, 1), "only the service's own task answers"
    (tmp_path / "password").write_text("anders")
    before = dev.tasks("twin")
    dev.covey("stack", "deploy", "--prune", "-c", str(file), "shop")
    assert [each.id for each in dev.tasks("twin")] == [each.id for each in before]
    assert states(dev) == {"twin": "running"}
    assert "covey service stop shop_web" in dev.refused("stop", "shop_web")
    dev.covey("stack", "rm", "shop")
    assert not states(dev)


@pytest.mark.campaign
@pytest.mark.parametrize("fault", ["agent", "manager", "cut", "reboot", "drain"])
def test_no_fault_starts_a_command_twice(dev: DevCluster, tmp_path: Path, fault: str) -> None:
    def is_down() -> bool:
        return "its node is down" in dev.covey("ps")

    with running(
        dev, "--name", "once", "--constraint", "node.role==worker", *counted(dev, tmp_path)
    ) as process:
        (task,) = dev.tasks("once")
        if fault in ("agent", "manager"):
            dev.kill(task.node if fault == "agent" else "m1", fault)
        elif fault == "drain":
            dev.covey("node", "update", "--availability", "drain", "--drain-deadline", "0s", task.node)
            dev.until("its end", lambda: states(dev) == {"once": "exited"})
            dev.covey("node", "update", "--availability", "active", task.node)
        else:
            Fabric(dev.paths).cut(task.node) if fault == "cut" else nodes.power_loss(dev.paths, task.node)
            dev.until("the node to be down", is_down)
            dev.until(  # it outlasts a node that is down for less than a second
                "the audit line for the end of the call",
                lambda: dev.paths.log("m1").read_text().count(f"AttachStreams task_id={task.id}") > 1,
            )
        dev.power_on()
        (tmp_path / "end").touch()
        error = process.communicate(timeout=TIMEOUT_S)[1]
        code, says = {"reboot": (125, b"has no exit code"), "drain": (137, b"")}.get(
            fault, (7, b"connection to it was lost")
        )
        assert (process.returncode, says in error) == (code, True), error
    dev.until("its end", lambda: states(dev) == {"once": "exited"})
    dev.until_audit_is_clean()
    assert [each.id for each in dev.tasks("once")] == [task.id]
    assert (tmp_path / "starts").read_text() == "\n"


@pytest.mark.campaign
def test_a_kill_at_the_moment_of_the_start_starts_no_command_twice(dev: DevCluster, tmp_path: Path) -> None:
    async def start_and_kill(cluster: ClusterClient, number: int) -> Task | None:
        args = ("sh", "-c", f"echo >> /m/{number}")
        container = ContainerSpec(
            image=dev.tools, args=args, mounts=(Mount(source=str(tmp_path), target="/m"),)
        )
        task = TaskSpec(container, placement=Placement(("node.hostname==w1",)))
        runs = OneOffs(cluster)
        made = await runs.create(as_one_off(ServiceSpec(f"once{number}", task=task)))
        await runs.wait_prepared(made.service_id, made.task_id)
        victims = members.processes_of_module(dev.paths, "w1", "agent")
        members.note_signal(dev.paths, "w1", victims, signal.SIGKILL)
        await runs.start(made.task_id)
        await asyncio.sleep(number * 0.008)  # not a wait: each kill comes at another step
        for pid in victims:
            os.kill(pid, signal.SIGKILL)
        if number % 2:
            nodes.power_loss(dev.paths, "w1")
        await asyncio.to_thread(dev.power_on)
        return await runs.wait_ended(made.service_id, made.task_id)

    for number in range(12):
        ended = dev.call(partial(start_and_kill, number=number))
        assert ended is not None
        file = tmp_path / str(number)
        starts = len(file.read_text()) if file.exists() else 0
        assert starts == 1 if ended.status.exit_code == 0 else starts <= 1
        assert len(dev.tasks(f"once{number}")) == 1


@pytest.mark.campaign
def test_a_caller_that_dies_leaves_nothing_and_one_that_lives_loses_nothing(tmp_path: Path) -> None:
    with several_managers("rnd", managers=3, workers=1) as dev:
        leader, holder = dev.leader(), dev.followers()[0]
        with running(dev, "--rm", "--name", "lives", *ON_W1, *counted(dev, tmp_path), node=holder) as lives:
            with running(dev, "--rm", "--name", "dies", *counted(dev, tmp_path), node=holder):
                pass
            dev.kill(leader, "manager")
            dev.until("the other's removal", lambda: states(dev) == {"lives": "running"})
            (tmp_path / "end").touch()
            assert lives.communicate(timeout=TIMEOUT_S) == (b"", b"")
            assert lives.returncode == 7
        assert (tmp_path / "starts").read_text() == "\n\n"
        assert not states(dev)
        dev.until_none("remains of tasks", dev.remains)
