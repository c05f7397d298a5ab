"""A secret that is a variable: the processes of its containers have it, and no disk and no output does."""

import json
import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.leaks import places_with
from tests.support.commands.outputs import report_texts
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

MARK = secrets.token_hex(16)
LENGTH = ("sh", "-c", "echo ${#DB_PASSWORD}")
OPTIONS = (
    *("--secret", "source=db,env=DB_PASSWORD"),
    *("--health-cmd", 'test -n "$DB_PASSWORD"', "--health-interval", "300ms"),
)


def given(folder: Path, data: str) -> str:
    (folder / "data").write_text(data)
    return str(folder / "data")


def beyond_memory(dev: DevCluster) -> set[str]:
    """Where the value is, besides the memory of the running containers and the environments of processes."""
    kept = {
        str(dev.paths.run(task.node) / "files" / task.id / "variables.json") for task in dev.running("web")
    }
    found = places_with(dev, MARK)
    assert kept <= found
    return {place for place in found - kept if not place.endswith("/environ")}


def test_a_secret_is_a_variable_and_on_no_disk(dev: DevCluster, tmp_path: Path) -> None:
    dev.covey("secret", "create", "db", given(tmp_path, MARK))
    dev.create("web", *OPTIONS, dev.tools, "sh", "-c", "echo ${#DB_PASSWORD}; exec idle")
    assert dev.covey("service", "logs", "--raw", "web").split() == ["32"]
    assert dev.covey("exec", "web", *LENGTH).split() == ["32"]
    assert beyond_memory(dev) == set()


def outputs(dev: DevCluster, report: Path) -> Iterator[str]:
    """All that people can read of the service, its containers (ended ones too), and the nodes."""
    for words in ("inspect", "inspect --pretty", "history", "logs", "ps --no-trunc", "why", "timeline"):
        yield dev.covey("service", *words.split(), "web")
    yield dev.covey("inspect", *(task.id for task in dev.tasks("web")))
    yield dev.covey("secret", "inspect", "db")
    yield dev.covey("system", "report", str(report))
    yield from report_texts(report).values()
    yield from shown(dev.paths.docker_socket("m1"), "service", "inspect", "--pretty", "web")
    yield from shown(dev.paths.docker_socket("m1"), "service", "inspect", "web")
    for node in dev.config.nodes:
        api = dev.paths.docker_socket(node)
        if containers := shown(api, "ps", "--all", "--quiet"):
            yield from shown(api, "inspect", *containers)
        yield dev.paths.log(node).read_text()


@pytest.mark.campaign
def test_a_marked_secret_is_in_no_output_whatever_happens_to_its_service(
    dev: DevCluster, tmp_path: Path
) -> None:
    api = dev.paths.docker_socket("m1")
    dev.covey("secret", "create", "db", given(tmp_path, MARK))
    collector = ("--log-driver", "syslog", "--log-opt", f"syslog-address=unixgram://{tmp_path}/log")
    dev.create(
        "web", "--mode", "global", *OPTIONS, *collector, "--log-opt", "env=DB_PASSWORD", dev.tools, "idle"
    )
    for node in dev.config.nodes:
        dev.kill(node, "agent")
    dev.until_agents_answer()
    for task in dev.running("web"):
        assert dev.covey("exec", task.id, *LENGTH).split() == ["32"]
    (container,) = shown(api, "ps", "--quiet")
    assert shown(api, "exec", container, *LENGTH) == ["32"]
    assert dev.covey("run", "--like", "web", "--name", "once", *LENGTH).split() == ["32"]

    shown(api, "service", "update", "--detach", "--env-add", "A=b", "--update-parallelism", "0", "web")
    dev.until_ready("web")
    dev.covey("secret", "update", "db", given(tmp_path, f"{MARK}+"))
    assert dev.covey("exec", dev.running("web")[0].id, *LENGTH).split() == ["33"]
    dev.covey("service", "rollback", "web")
    assert dev.covey("exec", dev.running("web")[0].id, *LENGTH).split() == ["32"]

    dev.covey("secret", "create", "raw", given(tmp_path, f"{MARK}\0"))
    dev.covey("secret", "create", "--template-driver", "golang", "url", given(tmp_path, '{{secret "raw"}}'))
    variable = ("--secret", "source=raw,target=A", "--label", "covey.secret-env=A")
    errors = [
        dev.refused("secret", "update", "db", given(tmp_path, f"{MARK}\0")),
        dev.refused("run", "--secret", "raw", "--secret", "source=url,env=URL", dev.tools, "true"),
        docker(api, "service", "create", "--detach", *variable, dev.tools).stderr,
    ]
    assert [("null byte" in each) for each in errors] == [True] * 3, errors
    errors.append(dev.refused("secret", "update", "db", given(tmp_path, MARK * 5000)))
    errors.append(dev.refused("run", "--like", "web", "missing"))

    said = [*errors, *outputs(dev, tmp_path / "report.tar.gz")]
    assert [each for each in said if MARK in each] == []
    assert any("version 1 as variable DB_PASSWORD" in each for each in said)
    (ended,) = json.loads(docker(api, "inspect", shown(api, "ps", "-aq", "-f", "status=exited")[0]).stdout)
    assert any(each.startswith("PATH=") for each in ended["Config"]["Env"])
    assert beyond_memory(dev) == set()
    dev.covey("service", "stop", "web")
    dev.until_none("places of the value", lambda: places_with(dev, MARK))
