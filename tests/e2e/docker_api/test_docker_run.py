"""`docker run` on a manager's socket makes a one-off task there, which Docker's other commands then find."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import docker as library
import pytest

from covey import limits
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.terminal_session import in_terminal
from tests.support.docker_api.docker_command import docker, environment_for, events_so_far, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]


@pytest.fixture
def api(dev: DevCluster) -> Path:
    return dev.paths.docker_socket("m1")


def left(dev: DevCluster) -> list[str]:
    """What the manager and its node have of one-off tasks."""
    return [
        *dev.call(lambda cluster: cluster.service_names()),
        *shown(dev.paths.docker_socket("m1"), "ps", "-aq"),
    ]


def test_input_output_and_exit_code(dev: DevCluster, api: Path) -> None:
    script = "cat; echo $WORD >&2; exit 7"
    done = docker(api, "run", "--rm", "-i", "-e", "WORD=sorry", dev.tools, "sh", "-c", script, stdin="hello")
    assert (done.returncode, done.stdout, done.stderr.splitlines()[-1]) == (7, "hello", "sorry")
    assert not left(dev)


@pytest.mark.campaign
def test_an_image_is_pulled_once_and_much_input_passes(dev: DevCluster, api: Path) -> None:
    docker(api, "rmi", "-f", dev.tools)
    assert "Unable to find image" in docker(api, "run", "--rm", dev.tools, "true").stderr
    text = os.urandom(1_500_000).hex()
    done = docker(api, "run", "--rm", "-i", "--name", "same", dev.tools, "cat", stdin=text)
    assert (done.returncode, done.stdout == text, done.stderr) == (0, True, "")
    for _ in range(10):  # a command that ends at once loses nothing, and frees its name
        done = docker(api, "run", "--rm", "--name", "same", dev.tools, "sh", "-c", "echo hi; exit 3")
        assert (done.returncode, done.stdout, done.stderr) == (3, "hi\n", "")


def test_a_port_is_open_on_the_node_alone_and_from_the_start(dev: DevCluster, api: Path) -> None:
    shown(api, "run", "-d", "--name=old", "-p", "8080:80", "-p", "80", f"{dev.web}:1")
    shown(api, "create", "--name=new", "-p", "8080:80", f"{dev.web}:1")
    numbers = {int(each.rpartition(":")[2]) for each in shown(api, "port", "old", "80")}
    assert len(numbers) == 2
    for number in numbers:
        dev.until("the port to answer", partial(dev.answers, "m1", number))
        assert not dev.answers("w1", number)
    assert "port 8080/tcp is taken by the container old" in docker(api, "start", "new").stderr
    shown(api, "kill", "old")
    shown(api, "start", "new")
    dev.until("the port to answer", lambda: dev.answers("m1", 8080))
    shown(api, "rm", "-f", "old", "new")


@pytest.mark.campaign
def test_the_other_commands_find_it_by_id_and_name(dev: DevCluster, api: Path) -> None:
    shown(api, "network", "create", "-d", "overlay", "front")
    options = (
        "--name=web",
        "--network=front",
        "-p",
        "8080:80",
        "-p",
        "81",
        "-v",
        "data:/data",
        "--restart=always",
    )
    (id,) = shown(api, "run", "-d", *options, f"{dev.web}:1")
    assert shown(api, "ps", "--no-trunc", "--format={{.ID}} {{.Names}}") == [f"{id} web"]
    assert shown(api, "ps", "-q", "--filter=is-task=true") == []
    assert [each.node for each in dev.running("web")] == ["m1"]
    dev.until("the port to answer", lambda: dev.answers("m1", 8080))
    assert not shown(api, "port", "web", "81")[0].endswith(":0")
    (about,) = json.loads(docker(api, "inspect", id[:12]).stdout)
    assert (about["Id"], about["Name"], about["HostConfig"]["RestartPolicy"]["Name"]) == (
        id,
        "/web",
        "always",
    )
    assert "version=1" in "".join(
        shown(api, "run", "--rm", "--network=front", dev.tools, "wget", "-qO-", "web")
    )
    assert "already in use" in docker(api, "run", "--name=web", dev.tools, "true").stderr

    assert "container is running" in docker(api, "rm", "web").stderr
    for verb in ("stop", "start", "restart", "kill", "start"):
        assert shown(api, verb, "web") == ["web"]
        state = "exited" if verb in ("stop", "kill") else "running"
        assert shown(api, "ps", "-a", "--no-trunc", "--format={{.ID}} {{.State}}") == [f"{id} {state}"]
    events = events_so_far(api, f"--filter=container={id}", "--format={{.Action}}")
    assert events.count("start") == 4
    assert shown(api, "rm", "-f", id) == [id]
    assert not left(dev)


@pytest.mark.campaign
def test_create_start_wait_and_prune(dev: DevCluster, api: Path) -> None:
    script = "echo x >> /data/runs; read line; echo $line $(wc -l < /data/runs); exit 4"
    (id,) = shown(api, "create", "-i", "--name=job", "-v", "data:/data", dev.tools, "sh", "-c", script)
    assert shown(api, "ps", "-a", "--format={{.Names}} {{.Status}}") == ["job Created"]
    for number in (1, 2):
        done = docker(api, "start", "-ai", "job", stdin="run\n")
        assert (done.returncode, done.stdout, done.stderr) == (4, f"run {number}\n", "")
    assert shown(api, "wait", id) == ["4"]
    assert shown(api, "logs", "job") == ["run 1", "run 2"]

    (running,) = shown(api, "run", "-d", "--rm", dev.tools, "idle")
    assert shown(api, "exec", running, "echo", "inside") == ["inside"]
    assert id in shown(api, "container", "prune", "-f")
    assert shown(api, "ps", "-aq", "--no-trunc") == [running]
    shown(api, "stop", running)
    dev.until_none("single containers", lambda: left(dev))


@pytest.mark.campaign
def test_a_terminal(dev: DevCluster, api: Path) -> None:
    command = ["docker", "run", "--rm", "-it", dev.tools, "sh", "-c", "stty size; exec sh"]
    with in_terminal(command, environment_for(api), rows=31, columns=101) as session:
        session.expect("31 101")
        session.resize(40, 120)
        session.type("until [ \"$(stty size)\" = '40 120' ]; do sleep 0.1; done; echo re$((1+1))sized\n")
        session.expect("re2sized")
        session.type("exit 5\n")
        assert session.end() == 5
    assert not left(dev)


@contextmanager
def attached(api: Path, *arguments: str) -> Iterator["subprocess.Popen[str]"]:
    """Run `docker run`, until its container has printed a line."""
    with subprocess.Popen(
        ["docker", "run", *arguments], stdout=subprocess.PIPE, text=True, env=environment_for(api)
    ) as client:
        try:
            assert client.stdout is not None
            assert client.stdout.readline() == "up\n"
            yield client
        finally:
            client.kill()


@pytest.mark.campaign
def test_signals_and_callers_that_die(dev: DevCluster, api: Path) -> None:
    waits = (dev.tools, "sh", "-c", "trap 'exit 9' TERM; echo up; while :; do sleep 0.1; done")
    with attached(api, "--rm", *waits) as client:
        client.terminate()
        assert client.wait(60) == 9
    with attached(api, "--name=stays", *waits), attached(api, "--rm", *waits):
        pass
    (id,) = shown(api, "ps", "-q", "--filter=name=stays")
    dev.until("only the one without --rm", lambda: left(dev) == ["stays", id])

    shown(api, "run", "-d", "--rm", "--name=detached", dev.tools, "idle")
    shown(api, "create", "--rm", "--name=unstarted", dev.tools, "true")
    with attached(api, "--rm", *waits):
        dev.kill("m1", "gateway")
        dev.until_gateways_answer()
        names = lambda: shown(api, "ps", "-a", "--format={{.Names}}")  # noqa: E731
        dev.until(
            "the leases to end", lambda: names() == ["detached", "stays"], limits.one_off_lease_ms / 1000 + 60
        )


@pytest.mark.campaign
def test_what_cannot_run_leaves_nothing(dev: DevCluster, api: Path) -> None:
    for words, code, says in (
        (f"--rm {dev.tools} nosuch", 127, "executable file not found"),
        (f"--rm {dev.tools} /etc", 126, "permission denied"),
        (f"--privileged --pid=host {dev.tools}", 125, "m1 does not allow --privileged and --pid host"),
        (f"--network=nosuch {dev.tools}", 125, "there is no network 'nosuch'"),
        (f"--mount=type=bind,src=/nosuch,dst=/x {dev.tools}", 125, "/nosuch"),
        (f"--name=a:b {dev.tools}", 125, "not a valid name"),
        (f"{dev.web}:nosuch", 125, "no such image or tag"),
    ):
        done = docker(api, "run", *words.split())
        assert (done.returncode, says in done.stderr) == (code, True), done.stderr
    # Without --rm it stays, as in Docker: people copy the command in, or files out.
    assert docker(api, "run", "--name=stays", dev.tools, "nosuch").returncode == 127
    assert shown(api, "ps", "-a", "--filter=name=stays", "--format={{.State}}") == ["created"]
    shown(api, "rm", "stays")
    assert "use `covey run --constraint" in docker(dev.paths.docker_socket("w1"), "run", dev.tools).stderr
    dev.until_none("single containers", lambda: left(dev))


@pytest.mark.campaign
def test_an_image_of_the_cluster_runs_by_name_and_id(dev: DevCluster, api: Path, tmp_path: Path) -> None:
    archive = tmp_path / "mine.tar"
    copy = (
        "skopeo",
        "copy",
        "--src-tls-verify=false",
        f"docker://{dev.tools}",
        f"docker-archive:{archive}:mine:1",
    )
    dev.exec("m1", *copy)
    shown(api, "load", "-i", str(archive))
    try:
        for image in (
            "mine:1",
            *shown(api, "images", "-q", "mine"),
            *shown(api, "images", "-q", "--no-trunc", "mine"),
        ):
            done = docker(api, "run", "--rm", image, "echo", "hi")
            assert (done.returncode, done.stdout, done.stderr) == (0, "hi\n", "")
    finally:
        shown(api, "rmi", "mine:1")


@pytest.mark.campaign
def test_a_worker_shows_and_stops_a_one_off_task(dev: DevCluster, api: Path) -> None:
    worker = dev.paths.docker_socket("w1")
    dev.covey("run", "-d", "--name=far", "--constraint=node.hostname==w1", dev.tools, "idle")
    assert shown(worker, "ps", "--format={{.Names}}") == shown(worker, "stop", "far") == ["far"]
    for verb in ("start", "rm"):
        assert f"use `covey {verb} far` on a manager" in docker(worker, verb, "far").stderr
    assert "Deleted" not in docker(worker, "container", "prune", "-f").stdout
    assert shown(api, "start", "far") == shown(api, "rm", "-f", "far") == ["far"]


@pytest.mark.campaign
def test_dockers_library(dev: DevCluster, api: Path) -> None:
    client = library.DockerClient(f"unix://{api}", version="auto")
    try:
        assert client.containers.run(dev.tools, "echo hello", remove=True) == b"hello\n"
        with pytest.raises(library.errors.ContainerError, match="exit status 3"):
            client.containers.run(dev.tools, ["sh", "-c", "exit 3"], remove=True)
        made = client.containers.run(
            dev.tools,
            "idle",
            name="made",
            detach=True,
            environment={"WORD": "hello"},
            volumes={"data": {"bind": "/data", "mode": "ro"}},
            ports={"80/tcp": 8080},
            mem_limit="64m",
        )
        assert made.exec_run("sh -c 'echo $WORD'").output == b"hello\n"
        assert [each.id for each in client.containers.list()] == [made.id]
        made.stop()
        assert made.wait()["StatusCode"] == 0
        made.remove()
    finally:
        client.close()
    assert not left(dev)


def test_errors_name_containers_as_their_users_know_them(dev: DevCluster, api: Path) -> None:
    (id,) = shown(api, "create", "--name=bad", dev.tools, "/nope")
    assert f"container {id} " in docker(api, "start", "bad").stderr
    shown(api, "create", "--name=other", dev.tools)
    for command in (
        ("create", "--name=BAD", dev.tools),
        ("service", "create", "-d", "--name=bad", dev.tools),
        ("rename", "other", "bad"),
    ):
        assert "container bad already exists on node m1" in docker(api, *command).stderr
