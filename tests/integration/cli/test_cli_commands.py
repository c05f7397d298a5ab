"""Tests the `covey` command as a process, with a real control API."""

import json
import re
import signal
import socket
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.cli_command import SHORT_MONITOR, TIMEOUT_S, covey, listed, start
from tests.support.commands.fake_cluster import TOKEN, FakeCluster
from tests.support.runs.leftovers import prefix


@pytest.fixture(scope="module")
def fake_cluster() -> Iterator[FakeCluster]:
    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with TemporaryDirectory(prefix=f"{prefix()}-cli-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def test_creating_updating_and_removing_a_service(fake_cluster: FakeCluster) -> None:
    out, _ = covey(
        fake_cluster,
        "service",
        "create",
        *SHORT_MONITOR,
        "--name",
        "life",
        "--replicas",
        "3",
        "-p",
        "8080:80",
        "nginx:1",
        "arg",
    )
    service_id = out.splitlines()[0]
    assert re.fullmatch("[0-9a-z]{25}", service_id)
    assert "overall progress: 3 out of 3 tasks\nverify: Service life converged" in out

    assert service_id in covey(fake_cluster, "service", "ls", "-q")[0].split()
    (row,) = listed(fake_cluster, "service", "ls", "--filter", "name=life")
    assert (row["name"], row["mode"], row["running"], row["desired"]) == ("life", "replicated", 3, 3)
    assert "*:8080->80/tcp" in covey(fake_cluster, "service", "ls")[0]

    assert "3 out of 3" not in covey(fake_cluster, "service", "scale", "life=5")[0]
    out, _ = covey(
        fake_cluster,
        "service",
        "update",
        "--image",
        "nginx:2",
        "--env-add",
        "A=1",
        "--update-parallelism",
        "0",
        "life",
    )
    assert "verify: Service life converged" in out
    running = listed(fake_cluster, "service", "ps", "life", "--filter", "desired-state=running")
    assert sorted(task["name"] for task in running) == [f"life.{slot}" for slot in range(1, 6)]
    assert {task["node"] for task in running} == {"m1", "w1"}

    (shown,) = json.loads(covey(fake_cluster, "service", "inspect", service_id[:12])[0])
    container = shown["revision"]["spec"]["task"]["container"]
    assert (container["image"], container["args"], container["env"]) == ("nginx:2", ["arg"], ["A=1"])
    assert container["image_digest"].startswith("sha256:")

    out, err = covey(fake_cluster, "service", "rm", "life", "nosuch", code=1)
    assert out == "life\n"
    assert err == "Error: there is no service 'nosuch'; `covey service ls` lists them\n"


def test_services_without_a_name_are_numbered(fake_cluster: FakeCluster) -> None:
    args = ("service", "create", "-q", "--host", "up=host-gateway", "unnamed:1")
    covey(fake_cluster, *args)
    _, err = covey(fake_cluster, *args)
    assert "Note: there is already a service unnamed, so this one is called unnamed-2\n" in err
    assert "Nothing was changed" in covey(fake_cluster, "service", "create", "--plan", "unnamed:1")[0]
    names = [each["name"] for each in listed(fake_cluster, "service", "ls", "--filter", "name=unnamed")]
    assert names == ["unnamed", "unnamed-2"]
    _, err = covey(fake_cluster, "service", "create", "-q", "--name", "unnamed", "img:1", code=1)
    assert "service unnamed already exists" in err
    covey(fake_cluster, "service", "rm", *names)


def test_networks(fake_cluster: FakeCluster) -> None:
    network_id = covey(
        fake_cluster, "network", "create", "--subnet", "10.99.0.0/24", "--label", "a=b", "net1"
    )[0].strip()
    assert network_id in covey(fake_cluster, "network", "ls", "-q")[0]
    covey(
        fake_cluster,
        "service",
        "create",
        "-q",
        *SHORT_MONITOR,
        "--name",
        "user",
        "--network",
        "name=net1,alias=x",
        "img:1",
    )
    _, err = covey(fake_cluster, "network", "rm", "net1", code=1)
    assert "in use by user" in err
    covey(fake_cluster, "service", "update", "-q", "--network-rm", "net1", "user")
    _, err = covey(fake_cluster, "service", "update", "-q", "--network-rm", "net1", "--env-rm", "A", "user")
    assert "Note: --network-rm net1: the service is not on this network\n" in err
    assert "Note: --env-rm A: not found; the service has none\n" in err
    covey(fake_cluster, "service", "rm", "user")
    (shown,) = json.loads(covey(fake_cluster, "network", "inspect", "net1")[0])
    assert shown["network"]["spec"]["labels"] == {"a": "b"}


def test_networks_are_inspected_and_pruned(fake_cluster: FakeCluster) -> None:
    aux = ("--aux-address", "router=10.98.0.7", "--opt", "com.docker.network.driver.mtu=1400")
    covey(fake_cluster, "network", "create", "--subnet", "10.98.0.0/24", *aux, "busy")
    covey(fake_cluster, "network", "create", "--label", "ci", "spare")
    covey(fake_cluster, "service", "create", "-q", "--name", "on", "--network", "name=busy,alias=x", "img:1")
    (shown,) = json.loads(covey(fake_cluster, "network", "inspect", "--verbose", "busy")[0])
    assert shown["network"]["subnets"][0]["reserved"] == {"router": "10.98.0.7"}
    assert shown["version"] == {"epoch": 1, "index": 9}
    assert all(node["behind_entries"] in (2, -1) for node in shown["nodes"])
    assert [service["name"] for service in shown["services"]] == ["on"]
    said = covey(fake_cluster, "service", "inspect", "--pretty", "on")[0]
    assert "- target busy, aliases x" in said
    assert "- network id busy, address 10.98.0." in said
    assert (
        "Service on (vip), at 10.98.0."
        in covey(fake_cluster, "network", "inspect", "-v", "--pretty", "busy")[0]
    )

    names = [row["spec"]["name"] for row in listed(fake_cluster, "network", "ls")]
    assert {"bridge", "host", "none", "busy", "ingress"} <= set(names)
    spare = listed(fake_cluster, "network", "ls", "--filter", "dangling=true", "--filter", "label=ci")
    assert [row["spec"]["name"] for row in spare] == ["spare"]
    _, err = covey(fake_cluster, "network", "prune", code=130)
    assert "removes all networks that no service uses" in err
    both = ("--filter=label=ci", "--filter=label=other")
    out, err = covey(fake_cluster, "system", "prune", "-f", *both, code=3)
    assert "spare" not in out
    assert "does not support this request" in err, "only images failed: this cluster serves none"
    assert covey(fake_cluster, "network", "prune", "-f", *both) == ("", "")
    assert covey(fake_cluster, "network", "prune", "-f", "--filter", "label=ci")[0] == "spare\n"
    _, err = covey(fake_cluster, "network", "rm", "host", "spare", code=1)
    assert "because it is predefined" in err
    assert "there is no network 'spare'" in err
    assert covey(fake_cluster, "network", "rm", "-f", "spare")[0] == ""
    covey(fake_cluster, "service", "rm", "on")


def test_nodes(fake_cluster: FakeCluster) -> None:
    assert {node["description"]["hostname"] for node in listed(fake_cluster, "node", "ls")} == {"m1", "w1"}
    assert " * " in covey(fake_cluster, "node", "ls")[0].splitlines()[1]
    roles = [(node["manager_status"], node["self"]) for node in listed(fake_cluster, "node", "ls")]
    assert ("leader", True) in roles
    assert json.loads(covey(fake_cluster, "node", "inspect", "self")[0])[0]["manager_status"] == "leader"
    covey(fake_cluster, "node", "update", "--label-add", "disk=ssd", "w1")
    assert "disk=ssd" in covey(fake_cluster, "node", "inspect", "--pretty", "w1")[0]
    assert listed(fake_cluster, "node", "ls", "--filter", "node.label=disk=ssd", "--filter", "role=worker")
    assert not listed(fake_cluster, "node", "ls", "--filter", "node.label=disk=hdd")
    # That is for what hosts say themselves.
    assert not listed(fake_cluster, "node", "ls", "--filter", "label=disk=ssd")
    assert covey(fake_cluster, "node", "inspect", "self")[0]
    _, err = covey(fake_cluster, "node", "rm", "w1", code=1)
    assert "still up" in err


def test_membership(fake_cluster: FakeCluster) -> None:
    assert covey(fake_cluster, "join-token", "-q", "worker")[0].strip() == TOKEN
    assert "To add a manager" in covey(fake_cluster, "join-token", "manager")[0]
    out, _ = covey(fake_cluster, "init", "--availability", "drain")
    assert f"covey join --token {TOKEN} 192.0.2.1:2377" in out
    assert "joined a cluster as a worker" in covey(fake_cluster, "join", "--token", TOKEN, "192.0.2.1")[0]
    assert "use --force" in covey(fake_cluster, "leave", code=1)[1]
    covey(fake_cluster, "leave", "--force")
    assert "Server: 9.9" in covey(fake_cluster, "version")[0]
    out, _ = covey(fake_cluster, "info")
    assert "Role: manager" in out
    assert "Nodes: 2 (2 ready, 1 managers)" in out


def test_a_registry_without_a_response_gives_a_warning(fake_cluster: FakeCluster) -> None:
    _, err = covey(fake_cluster, "service", "create", "-d", "--name", "silent", "silent.example/img:1")
    assert err.startswith("Warning: silent.example does not answer")
    covey(fake_cluster, "service", "rm", "silent")


def test_without_its_registry_a_service_gets_the_image_that_nodes_have(fake_cluster: FakeCluster) -> None:
    covey(fake_cluster, "service", "create", "--name", "before", "fades.example/img:1")
    fake_cluster.silent_registries.add("fades.example")
    _, err = covey(fake_cluster, "service", "create", "-d", "--name", "after", "fades.example/img:1")
    assert "fades.example does not answer. The service uses the image that this tag last" in err
    (found,) = json.loads(covey(fake_cluster, "service", "inspect", "after")[0])
    assert found["revision"]["spec"]["task"]["container"]["image_digest"] == "sha256:" + "a" * 64
    covey(fake_cluster, "service", "rm", "before", "after")


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("service create --name bad_ img", "'bad_' is not a valid name"),
        ("service create --name x --network nosuch img", "there is no network 'nosuch'"),
    ],
)
def test_errors_name_the_value(fake_cluster: FakeCluster, words: str, says: str) -> None:
    out, err = covey(fake_cluster, *words.split(), code=1)
    assert says in err
    assert "Traceback" not in err
    assert not out


def test_the_exit_code_without_coveyd() -> None:
    for words in ("info", "service ls", "init"):
        _, err = covey(None, *words.split(), code=3)
        assert err.startswith("Error: coveyd is not running at /nonexistent/covey.sock; start it")
        assert "export COVEY_HOST=ssh://" in err
    assert "Server: cannot connect" in covey(None, "version")[0]


@pytest.mark.campaign
def test_the_error_on_a_host_without_a_manager(tmp_path: Path) -> None:
    with TemporaryDirectory(prefix=f"{prefix()}-") as folder, socket.socket(socket.AF_UNIX) as listening:
        listening.bind(f"{folder}/covey.sock")
        listening.listen()
        _, err = covey(None, "-H", f"unix://{folder}/covey.sock", "service", "ls", code=1)
    assert err.startswith("Error: this node is not a manager")


def test_an_interrupt_does_not_change_the_service(fake_cluster: FakeCluster) -> None:
    process = start(fake_cluster, "service", "create", "--name", "broken", "broken:1", PYTHONUNBUFFERED="1")
    assert process.stdout is not None
    shown = [process.stdout.readline() for _ in range(3)]
    assert shown[1:] == ["overall progress: 0 out of 1 tasks\n", "task 1: it is broken\n"]
    process.send_signal(signal.SIGINT)
    _, err = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 130
    assert "`covey service ps broken` shows the progress" in err
    assert listed(fake_cluster, "service", "ps", "broken")[-1]["task"]["status"]["err"] == "it is broken"
    covey(fake_cluster, "service", "rm", "broken")


def test_a_closed_pipe_is_not_an_error(fake_cluster: FakeCluster) -> None:
    process = start(fake_cluster, "node", "ls", "--format", "json", PYTHONUNBUFFERED="1")
    assert process.stdout is not None
    process.stdout.close()
    process.wait(TIMEOUT_S)
    assert process.stderr is not None
    assert "Traceback" not in process.stderr.read()
    process.stderr.close()


def test_concurrent_updates_are_all_applied(fake_cluster: FakeCluster) -> None:
    covey(fake_cluster, "service", "create", "-q", "--name", "busy", "--replicas", "2", "img:1")
    keys = ("a", "b", "c")
    running = [
        start(fake_cluster, "service", "update", "-d", "--label-add", f"{key}=1", "busy") for key in keys
    ]
    running.append(start(fake_cluster, "service", "scale", "-d", "busy=3"))
    for process in running:
        _, err = process.communicate(timeout=TIMEOUT_S)
        assert process.returncode == 0, err
    (shown,) = json.loads(covey(fake_cluster, "service", "inspect", "busy")[0])
    assert set(shown["revision"]["spec"]["labels"]) == set(keys)
    assert shown["revision"]["spec"]["mode"]["replicas"] == 3
    covey(fake_cluster, "service", "rm", "busy")


@pytest.mark.campaign
def test_create_continues_to_wait_when_the_service_is_changed(fake_cluster: FakeCluster) -> None:
    creating = start(
        fake_cluster,
        "service",
        "create",
        "-q",
        "--name",
        "late",
        "--constraint",
        "node.labels.late==1",
        "img:1",
    )
    deadline = time.monotonic() + TIMEOUT_S
    while "late" not in covey(fake_cluster, "service", "ls", "--format", "{{.Name}}")[0]:
        assert time.monotonic() < deadline
    covey(fake_cluster, "service", "update", "-d", "--label-add", "x=y", "late")
    covey(fake_cluster, "node", "update", "--label-add", "late=1", "w1")
    _, err = creating.communicate(timeout=TIMEOUT_S)
    assert creating.returncode == 0, err
    covey(fake_cluster, "service", "rm", "late")


def test_values_of_the_image_can_be_restored(fake_cluster: FakeCluster) -> None:
    covey(
        fake_cluster, "service", "create", "-d", "--name", "back", "--entrypoint", "/run --it", "img:1", "arg"
    )
    covey(fake_cluster, "service", "update", "-d", "--args", "", "--entrypoint", "", "back")
    (shown,) = json.loads(covey(fake_cluster, "service", "inspect", "back")[0])
    container = shown["revision"]["spec"]["task"]["container"]
    assert (container["command"], container["args"]) == ([], [])
    covey(fake_cluster, "service", "rm", "back")


def test_ps_lists_tasks_of_several_services(fake_cluster: FakeCluster) -> None:
    for name in ("one", "two"):
        covey(fake_cluster, "service", "create", "-q", "--name", name, "img:1")
    assert len(listed(fake_cluster, "service", "ps", "one", "two", "one")) == 2
    out, err = covey(fake_cluster, "service", "ps", "one", "nosuch", code=1)
    assert "one.1" in out
    assert "there is no service 'nosuch'" in err
    assert len(covey(fake_cluster, "node", "ps", "-q", "w1", "m1", "w1")[0].split()) >= 2
    for name in ("one", "two"):
        covey(fake_cluster, "service", "rm", name)
