"""A single container keeps its files until it is removed, and can be changed while it runs."""

import asyncio
import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from covey.client.cluster import ClusterClient
from covey.client.one_offs import OneOffs
from covey.errors import FailedPrecondition
from covey.v1.control_pb2 import RemoveServiceRequest
from covey.wire.services import ControlService
from devcluster import cgroups
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands import warm_covey
from tests.support.data import database_image, postgres_image
from tests.support.docker_api.docker_command import docker, events_so_far, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

COUNTS_RUNS = (
    "sh",
    "-c",
    "echo x >>/runs; echo x >>/data/runs; echo $(cat /runs /data/runs | wc -l); exec idle",
)


@pytest.fixture
def api(dev: DevCluster) -> Path:
    return dev.paths.docker_socket("m1")


def inspect(api: Path, name: str) -> dict:
    return json.loads(docker(api, "inspect", name).stdout)[0]


def state(dev: DevCluster) -> str:
    return dev.covey("ps", "-a", "--format={{.State}}").strip()


def test_files_log_and_anonymous_volumes_last_until_the_removal(
    dev: DevCluster, api: Path, tmp_path: Path
) -> None:
    (id,) = shown(api, "run", "-d", "--name=db", "-v", "/data", dev.tools, *COUNTS_RUNS)
    dev.until("the first run", lambda: shown(api, "logs", "db") == ["2"])
    shown(api, "kill", "db")
    (tmp_path / "note").write_text("copied\n")
    for target in ("db:/", "db:/data"):
        shown(api, "cp", str(tmp_path / "note"), target)
    assert {"A /runs", "A /note"} <= set(shown(api, "diff", "db"))
    shown(api, "volume", "prune", "-f")
    shown(api, "start", "db")
    dev.until("the second run", lambda: shown(api, "logs", "db") == ["2", "4"])
    assert shown(api, "logs", "--tail=1", "db") == ["4"]
    assert shown(api, "exec", "db", "cat", "/note", "/data/note") == ["copied", "copied"]
    assert shown(api, "exec", "db", "hostname") == [id[:12]]

    (mount,) = inspect(api, "db")["Mounts"]
    shown(api, "rm", "-f", "db")
    dev.until_none("files", (dev.paths.state("m1") / "kept" / id).exists)  # `rm` does not wait for the disk
    events = events_so_far(api, f"--filter=container={id}", "--format={{.Action}}")
    assert [events.count(each) for each in ("create", "start", "destroy")] == [1, 2, 1]
    assert shown(api, "volume", "ls", "-q") == [mount["Name"]]
    assert mount["Name"] in shown(api, "volume", "prune", "-f")


def test_it_is_changed_while_it_runs(dev: DevCluster, api: Path) -> None:
    dev.covey("network", "create", "back")
    shown(api, "run", "-d", "--name=old", "-p", "8080:80", f"{dev.web}:1")
    pid = inspect(api, "old")["State"]["Pid"]
    dev.covey("rename", "old", "web")
    dev.covey("network", "connect", "--alias=site", "back", "web")
    dev.covey("update", "--pids-limit=77", "--restart=always", "web")
    groups = {line.split(":", 2)[2] for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines()}
    files = (Path(f"{tree.root}{group}/pids.max") for tree in cgroups.cgroup_trees() for group in groups)
    assert "77\n" in [each.read_text() for each in files if each.exists()]
    answers = shown(
        api, "run", "--rm", "--network=back", dev.tools, "sh", "-c", "wget -qO- web && wget -qO- site"
    )
    assert "".join(answers).count("version=1") == 2
    dev.covey("pause", "web")
    assert inspect(api, "web")["State"]["Status"] == "paused"
    dev.covey("unpause", "web")
    dev.covey("network", "disconnect", "back", "web")
    dev.until("the port to answer", lambda: dev.answers("m1", 8080))
    about = inspect(api, "web")
    assert (about["State"]["Pid"], list(about["NetworkSettings"]["Networks"])) == (pid, ["bridge"])
    os.kill(pid, signal.SIGKILL)
    dev.until("the new policy to restart it", lambda: inspect(api, "web")["State"]["Pid"] not in (0, pid))


@pytest.mark.campaign
def test_pause_and_interfaces_outlast_the_agent(dev: DevCluster, api: Path) -> None:
    for name in ("one", "two"):
        dev.covey("network", "create", name)
    shown(api, "run", "-d", "--name=it", "--network=one", dev.tools, "idle")
    before = shown(api, "exec", "it", "ip", "-o", "-4", "address")
    shown(api, "network", "connect", "two", "it")
    assert set(before) < set(shown(api, "exec", "it", "ip", "-o", "-4", "address"))
    shown(api, "network", "disconnect", "one", "it")
    before = shown(api, "exec", "it", "ip", "-o", "-4", "address")
    shown(api, "pause", "it")
    dev.kill("m1", "agent")
    dev.until_agents_answer()
    assert inspect(api, "it")["State"]["Status"] == "paused"
    dev.until("the managers to know", lambda: state(dev) == "paused")
    shown(api, "unpause", "it")
    assert shown(api, "exec", "it", "ip", "-o", "-4", "address") == before
    dev.until_audit_is_clean()
    shown(api, "pause", "it")
    dev.covey("node", "update", "--availability=pause", "m1")
    assert "does not accept tasks" in docker(api, "restart", "it").stderr
    assert inspect(api, "it")["State"]["Status"] == "paused"
    dev.covey("node", "update", "--availability=active", "m1")
    shown(api, "restart", "-t", "0", "it")
    assert list(inspect(api, "it")["NetworkSettings"]["Networks"]) == ["two"]


@pytest.mark.campaign
def test_a_start_needs_the_node_with_the_files(dev: DevCluster, tmp_path: Path) -> None:
    dev.covey(
        "run", "-d", "--name=db", "--constraint=node.role==worker", "-v", "/data", dev.tools, *COUNTS_RUNS
    )
    (task,) = dev.tasks("db")
    dev.until("the first run", lambda: dev.covey("logs", "db") == "2\n")
    dev.covey("stop", "-t", "0", "db")
    (tmp_path / "runs").write_text("x\n" * 10)
    dev.covey("cp", str(tmp_path / "runs"), "db:/")
    dev.covey("dev", "kill", task.node, "--name", dev.paths.name)
    dev.until("the node to be down", lambda: "Down" in dev.covey("node", "ls"))
    assert f"are on node {task.node}, which is down" in dev.refused("start", "db")
    dev.power_on()
    dev.covey("start", "db")
    dev.until("the second run", lambda: dev.covey("logs", "db") == "2\n13\n")
    assert "A /runs" in dev.covey("diff", "db")
    dev.covey("rm", "-fv", "db")
    assert shown(dev.paths.docker_socket(task.node), "volume", "ls", "-q") == []


@pytest.mark.campaign
def test_a_copy_into_a_stopped_one_goes_nowhere_that_its_start_would_hide(
    dev: DevCluster, api: Path, tmp_path: Path
) -> None:
    (tmp_path / "tool").write_text("#!/bin/sh\necho here\n")
    (tmp_path / "tool").chmod(0o755)
    shown(api, "create", "--name=it", "--tmpfs=/scratch", "-v", f"{tmp_path}/new:/ro:ro", dev.tools, "/tool")
    assert "/tool" in docker(api, "start", "it").stderr
    for target in ("it:/scratch", "it:/ro"):
        assert "read-only" in docker(api, "cp", str(tmp_path / "tool"), target).stderr.lower()
    shown(api, "cp", str(tmp_path / "tool"), "it:/")
    assert shown(api, "start", "-a", "it") == ["here"]


@pytest.mark.campaign
def test_a_task_is_inspected_as_one_on_the_manager_that_runs_it(dev: DevCluster, api: Path) -> None:
    dev.create("web", "--constraint=node.role==manager", dev.tools, "idle")
    (id,) = shown(api, "service", "ps", "-q", "web")
    (node,) = shown(api, "info", "-f", "{{.Swarm.NodeID}}")
    form = "{{.NodeID}} {{.Status.ContainerStatus.ContainerID}} {{.State.Status}}"
    assert shown(api, "inspect", "-f", form, id) == [f"{node} {id} running"]
    shown(api, "exec", id, "sh", "-c", "touch /new; rm /bin/vi")
    assert shown(api, "diff", id) == ["A /new", "C /bin", "D /bin/vi"]


@pytest.mark.campaign
def test_postgresql_keeps_its_rows_without_a_named_volume(dev: DevCluster, api: Path) -> None:
    def sql(text: str) -> list[str]:
        dev.until(
            "the server", lambda: not docker(api, "exec", "db", "pg_isready", "-h", "127.0.0.1").returncode
        )
        return shown(api, "exec", "db", "psql", "-U", "postgres", "-qAtc", text)

    def reboot() -> None:
        dev.covey("dev", "kill", "m1", "--name", dev.paths.name)
        dev.power_on()
        dev.until_gateways_answer()

    image = database_image.push(dev.paths, "test/single-postgres", postgres_image.like_official())
    shown(api, "run", "-d", "--name=db", "-e", "POSTGRES_PASSWORD=secret", image)
    sql("CREATE TABLE rows (n int)")
    for number, end in enumerate(
        (lambda: shown(api, "stop", "db"), lambda: shown(api, "kill", "db"), reboot), 1
    ):
        sql("INSERT INTO rows SELECT generate_series(1, 100)")
        end()
        assert inspect(api, "db")["State"]["Status"] == "exited"
        shown(api, "start", "db")
        assert sql("SELECT count(*) FROM rows") == [str(100 * number)]


@pytest.mark.campaign
def test_a_start_that_finds_no_place_leaves_its_state(dev: DevCluster) -> None:
    options = ("-p", "mode=host,published=8090,target=80", "--constraint=node.hostname==w1", dev.tools)
    dev.covey("run", "--name=first", *options, "true")
    dev.covey("run", "-d", "--name=second", *options, "idle")
    assert "the node with its files" in dev.refused("start", "first")
    dev.until("its last run", lambda: "Exited (0)" in dev.covey("ps", "-a", "--filter=name=first"))


@pytest.mark.campaign
def test_the_files_outlast_the_database_of_the_agent_and_the_cluster() -> None:
    with several_managers("f", managers=1, workers=0) as dev:
        api, folder = dev.paths.docker_socket("m1"), dev.paths.state("m1")
        dev.until_gateways_answer()
        shown(api, "run", "-d", "--name=db", "-v", "/data", dev.tools, *COUNTS_RUNS)
        dev.until("the first run", lambda: shown(api, "logs", "db") == ["2"])
        for each in folder.glob("agent/tasks.db*"):
            each.unlink()
        dev.kill("m1", "agent")
        dev.until("its end", lambda: docker(api, "ps", "-a", "--format={{.State}}").stdout == "exited\n")
        shown(api, "start", "db")
        dev.until("the second run", lambda: shown(api, "logs", "db") == ["2", "4"])
        dev.covey("leave", "--force")
        assert [each.read_text() for each in folder.glob("trash/*/container/upper/runs")] == ["x\nx\n"]
        dev.covey("init", "--advertise-addr", "127.0.0.1")
        (entry,) = dev.until("the trash", lambda: dev.rows("trash", "ls"))
        assert (entry["name"], entry["cause"]) == ("db", "leave")
        dev.covey("trash", "restore", "db", "--into", "rescued")
        assert (folder / "volumes/rescued/data/runs").read_text() == "x\nx\n"


def test_for_dockers_clients_it_is_only_a_container(dev: DevCluster, api: Path, tmp_path: Path) -> None:
    text, source = 'Hi {{name}} {{{.Service.Name}} {{- "a" }} pa{{ss', tmp_path / "{{project}}"
    shown(api, "network", "create", "own")
    options = (
        "--name=only",
        "--network=own",
        "--network-alias=cache",
        f"-eT={text}",
        f"-v{source}:/{{{{x}}}}",
    )
    (id,) = shown(api, "run", "-d", *options, dev.tools, "sh", "-c", 'echo "$T" >"/{{x}}/t"; exec idle')
    dev.until("the variable", lambda: [each.read_text() for each in source.iterdir()] == [f"{text}\n"])
    about = inspect(api, "only")
    assert f"T={text}" in about["Config"]["Env"]
    address = about["NetworkSettings"]["Networks"]["own"]["IPAddress"]
    shown(api, "rename", "only", "sole")
    for name in ("sole", "cache"):
        assert f"Address: {address}" in shown(api, "exec", id, "nslookup", "-type=a", name)

    assert shown(api, "service", "ls", "-q") == shown(api, "node", "ps", "-q") == []
    for words in (
        ("service", "rm", id),
        ("service", "ps", "sole"),
        ("inspect", "--type=task", dev.tasks("sole")[0].id),
    ):
        assert docker(api, *words).returncode == 1
    assert state(dev) == "running"
    variables = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
    assert "sole is a single container" in warm_covey.run(("service", "rm", "sole"), variables, 60).stderr
    dev.until("its removal", lambda: not shown(api, "ps", "-aq", "--filter=name=sole"))
    assert events_so_far(api, "--filter=type=service", f"--filter=service={id}") == []


@pytest.mark.campaign
def test_a_prune_skips_a_container_that_was_started_after_its_list(dev: DevCluster, api: Path) -> None:
    for _ in range(24):
        shown(api, "run", dev.tools, "true")
    shown(api, "run", "-d", "--name=db", dev.tools, "idle")
    shown(api, "kill", "db")

    async def start_after_the_first_removal(cluster: ClusterClient) -> None:
        runs = OneOffs(cluster)
        db, *_, oldest = await runs.list()
        pruning = asyncio.create_task(asyncio.to_thread(shown, api, "container", "prune", "-f"))
        while not pruning.done() and await runs.find(oldest.id):
            pass
        await runs.start(await runs.prepare_again(db.id))
        await pruning
        # The leader refuses by itself, whatever a client has seen.
        request = RemoveServiceRequest(service_id=db.id, precondition="prune")
        with pytest.raises(FailedPrecondition, match="container is running"):
            await cluster.channel.call(ControlService.remove_service, request)

    dev.call(start_after_the_first_removal)
    dev.until("only db", lambda: shown(api, "ps", "-a", "--format={{.Names}} {{.State}}") == ["db running"])
    shown(api, "kill", "db")
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(lambda _: shown(api, "start", "db"), range(4))) == [["db"]] * 4


@pytest.mark.campaign
def test_a_start_fails_after_the_host_has_left_and_restored_the_cluster(tmp_path: Path) -> None:
    with several_managers("s", managers=1, workers=0) as dev:
        api, backup = dev.paths.docker_socket("m1"), str(tmp_path / "cluster.backup")
        dev.until_gateways_answer()
        for policy in ("always", "no"):
            shown(api, "run", "-d", f"--name={policy}", f"--restart={policy}", dev.tools, "idle")
        dev.covey("cluster", "backup", "--unencrypted", backup)
        dev.covey("leave", "--force")
        dev.covey("cluster", "restore", "--advertise-addr", address_of("m1"), backup, timeout_s=120)
        dev.until("the gateway", lambda: "Down" in docker(api, "node", "ls").stdout)
        for name in ("always", "no"):
            assert "covey trash ls" in docker(api, "start", name).stderr
            assert "covey trash ls" in dev.refused("start", name)
            shown(api, "rm", "-f", name)
