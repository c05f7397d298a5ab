"""A cluster refuses risky changes for every client, and says how to go on."""

import re
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import RISK_REFUSAL, warnings
from tests.support.data import database_image, postgres_image
from tests.support.docker_api.docker_command import client_version, docker, environment_for

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

WRITE = ("sh", "-c", "date >> /data/rows; exec idle")


def code_in(refusal: str) -> str:
    return re.findall(r"covey\.accept-risk=(\w+)", refusal)[0]


def until_written(dev: DevCluster, *change: str) -> str:
    """Wait until the node has reported the write, and return the plan of a change that this makes risky."""
    dev.until("the risk", lambda: "needs --accept-risk" in warnings(dev, *change, "--plan"))
    return warnings(dev, *change, "--plan")


def test_a_renamed_volume_is_refused_until_the_risk_is_accepted(dev: DevCluster, quick_commands) -> None:
    dev.create("notes", "--mount", "source=first,target=/data", dev.tools, *WRITE)

    def rename(name: str, *options: str) -> tuple[str, ...]:
        return ("service", "update", *options, "--mount-add", f"source={name},target=/data", "notes")

    risk = "service notes will have volume second at /data, instead of its data in volume first"
    api, revisions = dev.paths.docker_socket("m1"), dev.rows("service", "history", "notes")
    assert risk in until_written(dev, *rename("second"))
    said = dev.refused(*rename("second", "--force"))
    assert (risk in said, RISK_REFUSAL in said, "--accept-risk" in said) == (True, True, True)
    done = docker(api, *rename("second", "--detach", "--force"))
    assert (done.returncode, risk in done.stderr, code_in(done.stderr)) == (1, True, code_in(said))
    label = ("--detach", "--label-add", f"covey.accept-risk={code_in(said)}")
    assert RISK_REFUSAL in docker(api, *rename("other", *label)).stderr
    assert len(dev.rows("service", "history", "notes")) == len(revisions)
    assert docker(api, *rename("second", *label)).returncode == 0

    until_written(dev, *rename("third"))
    assert "Note: accepted: service notes" in warnings(dev, *rename("third", "--accept-risk"))
    until_written(dev, *rename("fourth"))
    dev.covey("cluster", "update", "--risky-changes", "warn")
    assert "Risky changes: warn" in dev.covey("cluster", "update", "--task-history-limit", "4")
    assert "Warning: service notes will have" in warnings(dev, *rename("fourth"))


def test_a_header_accepts_the_risk_of_scaling(dev: DevCluster, quick_commands) -> None:
    if client_version() < 28:
        pytest.skip("older clients cannot send a header from a variable")
    dev.create("wiki", "--replicas-max-per-node", "1", "--mount", "source=up,target=/data", dev.tools, *WRITE)

    def scale(code: str) -> "subprocess.CompletedProcess[str]":
        header = {"DOCKER_CUSTOM_HEADERS": f"Covey-Accept-Risk={code}"} if code else {}
        environment = environment_for(dev.paths.docker_socket("m1")) | header
        command = ["docker", "service", "scale", "--detach", "wiki=2"]
        return subprocess.run(
            command, env=environment, capture_output=True, text=True, timeout=60, check=False
        )

    said = scale("").stderr
    assert "2 replicas cannot share volume up" in said
    assert "is not the code of a risk" in scale("1").stderr
    assert RISK_REFUSAL in scale("r0123456789").stderr
    assert scale(code_in(said)).returncode == 0


@pytest.mark.parametrize("client", ["covey", "docker"])
def test_a_stack_gets_no_missing_volume_and_not_that_of_another(
    dev: DevCluster, quick_commands, tmp_path: Path, client: str
) -> None:
    def deploy(stack: str, volume: str, *, refused: bool = False) -> str:
        (file := tmp_path / "stack.yml").write_text(
            f"services:\n  app:\n    image: {dev.tools}\n    volumes: ['data:/data']\nvolumes:\n  data: {volume}\n"
        )
        command = ("stack", "deploy", "--detach", "-c", str(file), stack)
        if client == "covey":
            return dev.refused(*command) if refused else dev.covey(*command)
        done = docker(dev.paths.docker_socket("m1"), *command)
        assert done.returncode == refused, done.stderr
        return done.stderr

    external = "{external: true, name: uploads}"
    assert "volume uploads is external and does not exist" in deploy("shop", external, refused=True)
    if client == "covey":
        dev.covey("volume", "create", "uploads")
    else:
        assert docker(dev.paths.docker_socket("m1"), "volume", "create", "uploads").returncode == 0
    deploy("shop", external)
    deploy("live", "{name: events}")
    dev.until_ready("live_app")
    assert "volume events belongs to stack live" in deploy("staging", "{name: events}", refused=True)
    deploy("staging", "{external: true, name: events}")
    deploy("live", "{name: events}")


def rows(dev: DevCluster, statement: str = "SELECT count(*) FROM t") -> str:
    dev.until_ready("db")
    probe = ("exec", "db", "sh", "-c", "pg_isready -h 127.0.0.1 || :")
    dev.until("the database", lambda: "accepting" in dev.covey(*probe), 120)
    return dev.covey("exec", "db", "psql", "-U", "postgres", "-Atc", statement).strip()


def create_database(dev: DevCluster, *options: str) -> None:
    image = database_image.push(dev.paths, "test/like/postgres", postgres_image.like_official())
    dev.create("db", "--env", "POSTGRES_PASSWORD=secret", *options, image)
    rows(dev, "CREATE TABLE t AS SELECT generate_series(1, 20)")


def test_a_database_without_a_mount_keeps_its_rows(dev: DevCluster, quick_commands) -> None:
    create_database(dev)
    api, first = dev.paths.docker_socket("m1"), dev.running("db")
    assert "Mounts" not in docker(api, "service", "inspect", "db").stdout
    dev.covey("service", "update", "--env-add", "A=1", "db")
    assert docker(api, "service", "update", "--env-add", "A=2", "db", timeout_s=120).returncode == 0
    assert (dev.running("db")[0].id != first[0].id, rows(dev)) == (True, "20")


def test_the_commands_of_the_refusal_keep_the_rows_of_a_volume_without_a_name(
    dev: DevCluster, quick_commands
) -> None:
    create_database(dev, "--update-canary", "1")  # its volume gets no name, as with the last release
    dev.covey("service", "update", "--update-canary", "0", "db")
    (task,) = dev.running("db")
    assert "without a name" in dev.refused("node", "update", "--availability", "drain", task.node)
    said = dev.refused("service", "update", "--env-add", "A=1", "db")
    for command in re.findall("`(.*)`", said.splitlines()[0])[0].split(" && "):
        dev.covey(*shlex.split(command)[1:])
    assert rows(dev) == "20"
    dev.covey("service", "update", "--env-add", "A=1", "db")
    assert rows(dev) == "20"
