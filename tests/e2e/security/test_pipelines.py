"""A pipeline on another machine updates its stack, and can do nothing else."""

import json
import re
import shutil
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml

from devcluster.paths import address_of
from tests.support.clusters import every_call
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.elsewhere import BIN, Elsewhere
from tests.support.images.buildah import private_buildah
from tests.support.images.loaded_images import listed, remove_name

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

PAGE = Path(__file__).parents[3] / "docs/how-to/deploy-stacks.md"
IN_SHOP = "--label=com.docker.stack.namespace=shop"


@pytest.fixture
def runner(dev: DevCluster, tmp_path: Path) -> Iterator[Elsewhere]:
    dev.create("shop_web", IN_SHOP, "--route=shop.test=80", "--constraint=node.hostname==m1", f"{dev.web}:1")
    dev.covey("cluster", "client-certificate", "--deploys", "shop", "--directory", str(tmp_path / "ci"), "ci")
    yield Elsewhere(dev, tmp_path)
    dev.covey("cluster", "client-certificate", "--revoke", "ci")
    assert "--deploys STACK" in covey(Elsewhere(dev, tmp_path), "service ls", fails=True)
    dev.sweep()
    for name in {name for each in listed(dev).values() for name in each.image.names}:
        remove_name(dev, name)


def covey(runner: Elsewhere, command: str, *, fails: bool = False) -> str:
    done = runner.run("covey", *command.split(), certificate="ci")
    assert bool(done.returncode) == fails, (command, done.stdout, done.stderr)
    return done.stdout + done.stderr


def test_the_documented_workflow_updates_the_service(runner: Elsewhere, dev: DevCluster) -> None:
    section = PAGE.read_text().partition("\n## Deploy from a pipeline")[2]
    (workflow,) = re.findall(r"^```yaml\n(.*?)```", section, re.S | re.M)
    step = yaml.safe_load(workflow)["jobs"]["deploy"]["steps"][-1]
    (sources := runner.directory / "sources").mkdir()
    shutil.copy("/bin/busybox", sources)
    (sources / "index.html").write_text("pushed")
    (sources / "Dockerfile").write_text(
        'FROM scratch\nCOPY . /\nSTOPSIGNAL KILL\nCMD ["/busybox", "httpd", "-f"]\n'
    )
    variables = private_buildah(runner.directory / "builder") | {"GITHUB_SHA": "abc"}
    variables["PATH"] = f"{BIN}:{variables['PATH']}"
    secrets = "".join(f"{name}=$(cat ../ci/{name.lower()}.pem)\n" for name in step["env"])
    env = ("env", "-u", "DOCKER_CONFIG", "-C", str(sources), *map("=".join, variables.items()))
    done = runner.run(*env, "bash", "-ec", secrets + step["run"], certificate="none")
    assert done.returncode == 0, done.stdout + done.stderr
    assert dev.covey("exec", "shop_web", "/busybox", "cat", "/index.html").strip() == "pushed"
    bind = ("--opt=type=none", "--opt=o=bind", f"--opt=device={sources}")
    dev.covey("volume", "create", "--node=m1", *bind, "bound")
    dev.create(
        "shop_db", IN_SHOP, "--constraint=node.hostname==m1", "--mount=src=bound,dst=/d", "shop/web:main"
    )
    covey(runner, f"image save -o {sources}.tar shop/web:main")
    for command in (
        f"image load -i {sources}.tar",
        "image tag shop/web:main shop/web:2",
        "service update --image shop/web:main shop_db",
    ):
        assert "volume bound is a folder" in covey(runner, command, fails=True)
    assert "Server: connected" in covey(runner, "version")
    assert "certificate ci" in dev.covey("service", "history", "shop_web")
    assert re.search(
        r"pipeline ci at .*: UpdateServiceImage .*shop/web:main", dev.paths.log("m1").read_text()
    )
    assert "does not allow" in covey(
        runner, "service update --image shop/web:main --replicas 0 shop_web", fails=True
    )


ADMITTED = """UpdateServiceImage PromoteService RollBackService BeginImageLoad FinishImageLoad TagImage
ListClusterImages ReadImageBlob GetCluster ListNodes ListServices GetService ExplainService ExplainScaling ListRevisions
WatchService ListTasks ReadLogs ListNetworks GetNetwork InspectNetwork ListFiles GetFile ListRouteCertificates
CallNode find_blobs write_blob data end_of_input read_usage"""
OPEN_TO_ANYONE = "GetRootCertificate IssueNodeCertificate CancelJoin ReissueNodeCertificate"
READS = """service ls; service ps shop_web; service inspect shop_web; service logs shop_web; service history shop_web
service why shop_web; service timeline shop_web; stack ls; stack ps shop; stack services shop; stack logs shop
stats --no-stream; route ls; network ls; config ls"""


@pytest.mark.campaign
def test_a_failed_update_advises_only_what_the_pipeline_may_do(runner: Elsewhere, dev: DevCluster) -> None:
    dev.covey("service", "update", "-d", "--update-monitor=1h", "--rollback-monitor=100ms", "shop_web")
    (sources := runner.directory / "sources").mkdir()
    shutil.copy("/bin/busybox", sources)
    (sources / "Dockerfile").write_text('FROM scratch\nCOPY . /\nCMD ["/busybox", "cat", "/missing"]\n')
    dev.covey("build", "-t", "shop/web:bad", str(sources))
    said = covey(runner, "service update --image shop/web:bad shop_web", fails=True)
    assert "| cat: can't open '/missing'" in said
    assert "does not allow" in covey(runner, "stack rollback shop", fails=True)
    resume, back, logs = re.findall(r"`covey (.*?)`", said[said.index("Error:") :])
    assert "/missing" in covey(runner, logs)
    covey(runner, f"{resume} -d")
    covey(runner, back)
    assert f"{dev.web}:1" in covey(runner, "service ls")


@pytest.mark.campaign
def test_every_door_is_tried(runner: Elsewhere, dev: DevCluster) -> None:
    dev.covey("network", "create", "foreign")
    dev.create("foreign", "--network=foreign", "--route=foreign.test=80", f"{dev.web}:1")
    for command in READS.replace("\n", ";").split(";"):
        said = covey(runner, command)
        assert "foreign" not in said
        assert "shop" in said or re.search("network|config|logs|history", command), command
    assert "has no service 'foreign'" in covey(
        runner, f"service update --image {dev.web}:2 foreign", fails=True
    )
    assert "keeps its image" in covey(runner, f"service update --image {dev.web}:typo shop_web", fails=True)

    assert "No changes" in covey(runner, "service update shop_web")
    dev.covey("service", "update", "-d", "--update-monitor=1h", "shop_web")
    with ThreadPoolExecutor() as pool:
        first = pool.submit(covey, runner, f"service update --image {dev.web}:2 shop_web", fails=True)
        dev.until(
            "its task", lambda: re.search(r"web:2 .*Running +Running", dev.covey("service", "ps", "shop_web"))
        )
        dev.covey("service", "update", "--update-monitor=100ms", f"--image={dev.web}:1", "shop_web")
        assert "another change has replaced" in first.result()

    dev.covey("service", "update", "-d", "--update-canary", "1", "shop_web")
    covey(runner, f"service update --image {dev.web}:2 shop_web")
    covey(runner, "service promote shop_web")
    covey(runner, "service rollback shop_web")

    settings = (dev.paths.home("m1") / "coveyd.toml").read_text()
    dev.restart_with("m1", f'{settings}docker-address = "0.0.0.0"\n')
    try:
        dev.until(
            "the port",
            lambda: "not allow Docker's API" in runner.run("docker", "ps", certificate="ci").stderr,
        )
        done = runner.run(sys.executable, "-P", every_call.__file__, address_of("m1"), certificate="ci")
    finally:
        dev.restart_with("m1", settings)
    assert done.returncode == 0, done.stderr
    tried = json.loads(done.stdout)
    print(f"{len(tried)} calls were tried")
    assert {name for name in tried if tried[name]} == {
        *ADMITTED.split(),
        *OPEN_TO_ANYONE.split(),
        "GET /_ping",
    }
