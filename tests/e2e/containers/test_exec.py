"""Commands in containers, by `covey` from a manager and by `docker` on the task's own node."""

import os
import random
import re
import signal
import subprocess
import sys
from collections.abc import Mapping

import pytest

from agent.runtime.oci import cgroups
from agent.runtime.oci.host_info import probe_host
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands.terminal_session import TerminalSession, in_terminal
from tests.support.runs.campaign import LONG

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

COVEY = (sys.executable, "-m", "cli")
BYTES = 100_000_000 if LONG else 5_000_000
SESSIONS = 20
TIMEOUT_S = 120


def environment(dev: DevCluster, node: str = "m1") -> Mapping[str, str]:
    return {
        "COVEY_HOST": f"unix://{dev.paths.socket(node)}",
        "DOCKER_HOST": f"unix://{dev.paths.docker_socket(node)}",
        "DOCKER_CONFIG": "/nonexistent",
    }


def run(
    dev: DevCluster, *argv: str, given: bytes = b"", node: str = "m1"
) -> "subprocess.CompletedProcess[bytes]":
    variables = {**os.environ, **environment(dev, node)}
    return subprocess.run(
        argv, input=given, capture_output=True, timeout=TIMEOUT_S, env=variables, check=False
    )


def commands_in(task_id: str) -> int:
    """How many processes in a container are none of its own."""
    trees = probe_host().trees
    tree = cgroups.exec_hierarchy(trees)
    # `rglob` fails if a cgroup is removed meanwhile
    found = (each for each, _, _ in os.walk(tree.mount) if re.search(rf"/{task_id}/(.*/)?covey-[^/]*$", each))
    return len({pid for each in found for pid in cgroups.processes((tree,), each.removeprefix(tree.mount))})


def begin(dev: DevCluster, name: str, replicas: int = 1, *options: str) -> None:
    dev.create(name, "--replicas", str(replicas), *options, f"{dev.web}:1")


def use_terminal(session: TerminalSession) -> None:
    """Do in a shell what only a terminal can do."""
    session.expect("# ")
    session.type("stty size; echo $TERM\r")
    session.expect("30 100\r\nxterm\r\n")
    session.resize(44, 99)
    # The process that prints the word gets Ctrl-C; a shell that is about to start a command would miss it.
    until = "until [ \"$(stty size)\" = '44 99' ]; do sleep 0.1; done"
    session.type(f"{until}; sh -c 'echo resi\"\"zed; exec sleep 3600'\r")
    session.expect("resized")
    session.type("\x03")
    session.expect("^C")
    session.type("exit 5\r")
    assert session.end() == 5


@pytest.mark.longer
def test_commands_by_covey(dev: DevCluster) -> None:
    """Options, exit codes, a terminal, much data both ways, and signals."""
    begin(dev, "web")
    call = (*COVEY, "exec")
    done = run(dev, *call, "-e", "A=b", "-w", "/tmp", "web.1", "sh", "-c", "pwd; echo $A >&2; exit 7")
    assert (done.returncode, done.stdout, done.stderr) == (7, b"/tmp\n", b"b\n")
    for words, code, why in (
        (("web", "no-such-command"), 127, b"there is no no-such-command in the container"),
        (("web", "/etc"), 126, b"permission denied"),
        (("-u", "nobody-here", "web", "id"), 126, b"'nobody-here' is not in the image's /etc/passwd"),
        (("-w", "/nowhere", "web", "id"), 126, b"the working directory cannot be used"),
        (("-e", f"A={'x' * 100_000}", "-e", f"B={'x' * 100_000}", "web", "true"), 0, b""),
        (("web", "sh", "-c", "kill -9 $$"), 137, b""),
        (("nosuch", "id"), 1, b"there is no service or task 'nosuch'"),
    ):
        done = run(dev, *call, *words)
        assert done.returncode == code, (words[:3], done.stderr)
        assert why in done.stderr
    data = random.Random(7).randbytes(BYTES)
    assert run(dev, *call, "-i", "web", "cat", given=data).stdout == data
    with in_terminal([*call, "-it", "web", "sh"], environment(dev)) as session:
        use_terminal(session)
    (task,) = dev.running("web")
    script = "trap 'echo bye; exit 3' TERM; echo ready; while :; do sleep 0.1; done"
    with subprocess.Popen(
        [*call, task.id, "sh", "-c", script],
        stdout=subprocess.PIPE,
        env={**os.environ, **environment(dev)},
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"ready\n"
        process.send_signal(signal.SIGTERM)
        assert process.communicate(timeout=TIMEOUT_S)[0] == b"bye\n"
        assert process.returncode == 3
    assert b"httpd" in run(dev, *COVEY, "top", task.id).stdout
    run(dev, *call, task.id, "sh", "-c", "setsid sleep 3600 & exit 0")
    assert commands_in(task.id) == 0
    assert run(dev, *call, "-d", task.id, "sleep", "3600").returncode == 0
    assert commands_in(task.id) == 1
    assert re.search(rf": Exec task_id={task.id}\(web\).*: exit code 3", dev.paths.log("m1").read_text())
    for log in (dev.paths.log("m1"), dev.paths.log(task.node)):
        words = log.read_text()
        assert "no-such-command" not in words, "commands are not logged"


@pytest.mark.longer
def test_commands_by_docker(dev: DevCluster) -> None:
    """On the task's own node."""
    begin(dev, "web")
    (task,) = dev.running("web")

    def docker(*words: str, given: bytes = b"") -> "subprocess.CompletedProcess[bytes]":
        return run(dev, "docker", *words, given=given, node=task.node)

    done = docker("exec", "-e", "A=b", "-w", "/tmp", task.id, "sh", "-c", "pwd; echo $A >&2; exit 7")
    assert (done.returncode, done.stdout, done.stderr) == (7, b"/tmp\n", b"b\n")
    done = docker("exec", task.id, "no-such-command")
    assert (done.returncode, b"executable file not found" in done.stdout) == (127, True)
    data = random.Random(8).randbytes(BYTES)
    assert docker("exec", "-i", task.id, "cat", given=data).stdout == data
    with in_terminal(["docker", "exec", "-it", task.id, "sh"], environment(dev, task.node)) as session:
        use_terminal(session)
    assert b"httpd" in docker("top", task.id).stdout
    assert docker("exec", task.id, "sh", "-c", "sleep 3599 >&- 2>&- &").returncode == 0
    dev.until("the background process", lambda: b"sleep 3599" in docker("top", task.id).stdout)
    assert docker("exec", "-d", task.id, "sleep", "3600").returncode == 0
    assert commands_in(task.id) == 1


@pytest.mark.campaign
def test_many_sessions_during_a_rollout(dev: DevCluster) -> None:
    """They go on, and one that floods its terminal delays nobody."""
    begin(dev, "web")
    begin(dev, "other", 2)
    variables = {**os.environ, **environment(dev)}
    flood = subprocess.Popen([*COVEY, "exec", "web", "yes"], stdout=subprocess.PIPE, env=variables)
    sessions = [
        subprocess.Popen(
            [*COVEY, "exec", "-i", "web", "cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=variables
        )
        for _ in range(SESSIONS)
    ]
    try:
        dev.covey("service", "update", "--force", "other")
        for number, each in enumerate(sessions):
            assert each.communicate(f"{number}".encode(), timeout=TIMEOUT_S)[0] == f"{number}".encode()
            assert each.returncode == 0
        (task,) = dev.running("web")
        dev.until("only the flood to be left", lambda: commands_in(task.id) == 1)
    finally:
        for each in (flood, *sessions):
            each.kill()
            each.communicate()
    dev.until("the flood to end with its caller", lambda: not commands_in(task.id))


@pytest.mark.campaign
def test_a_session_ends_only_with_its_manager_or_agent() -> None:
    """An election ends no session. The death of the manager that holds it does, and that of the agent."""
    with several_managers("exd", managers=3, workers=1) as dev:
        dev.create("web", "--constraint", "node.role==worker", f"{dev.web}:1")
        (task,) = dev.running("web")

        def session(node: str) -> "subprocess.Popen[bytes]":
            process = subprocess.Popen(
                [*COVEY, "exec", "-i", "web", "cat"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                env={**os.environ, **environment(dev, node)},
                bufsize=0,
            )
            assert process.stdin is not None
            assert process.stdout is not None
            process.stdin.write(b"a\n")
            assert process.stdout.readline() == b"a\n"
            return process

        holder = dev.followers()[0]
        with session(holder) as process:
            dev.kill(dev.leader(), "manager")
            dev.leader()
            assert process.communicate(b"b\n", timeout=TIMEOUT_S)[0] == b"b\n"
        for node, module, why in ((holder, "manager", b""), (task.node, "agent", b"run the command again")):
            dev.until("the managers", lambda: len(dev.followers()) == 2)
            dev.until_agents_answer()
            with session(holder) as process:
                dev.kill(node, module)
                error = process.stderr.read() if process.stderr is not None else b""
                assert process.wait(TIMEOUT_S) == 3
                assert why in error
                assert error.startswith(b"Error: ")
            dev.until("the command to be gone", lambda: not commands_in(task.id))
