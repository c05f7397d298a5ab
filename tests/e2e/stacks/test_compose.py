"""`covey compose` on a cluster."""

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.localhost import forwarding
from tests.support.docker_api.docker_command import docker
from tests.support.images.buildah import private_buildah
from tests.support.images.loaded_images import remove_name
from tests.support.stacks.compose_folder import ComposeFolder

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

_QUICK = (
    "stop_grace_period: 1s, deploy: {{update_config: {{monitor: 100ms}}, placement: {{constraints: [{on}]}}}}"
)
DB = (
    "db: {{image: '{tools}', command: [sh, -c, 'echo db is up >&2; exec idle'], volumes: ['data:/data'], "
    + _QUICK
    + "}}"
)
WEB = "web: {{image: '{tools}', depends_on: [db], env_file: env, volumes: ['./html:/x'], " + _QUICK + "}}"
SEED = "seed: {{image: '{tools}', command: [echo, seeded], " + _QUICK + "}}"


@pytest.fixture
def shop(dev: DevCluster, tmp_path: Path) -> ComposeFolder:
    return ComposeFolder(dev, tmp_path)


def test_a_project_goes_up_and_down(shop: ComposeFolder) -> None:
    # The claim to a folder outlasts its service, and other tests of this cluster have a `shop_db`.
    shop.write(DB.replace("db:", "writer:", 1).replace("'data:/data'", "'data:/data', './html:/x'"))
    assert "made the folder" in shop.compose("up", "-d")
    shop.compose("exec", "writer", "sh", "-c", "echo a > /x/a; exit 3", code=3)
    assert (shop.path / "html/a").read_text() == "a\n"
    assert "| db is up" in shop.covey("compose", "logs").stdout
    assert "Removing volume shop_data" in shop.compose("down", "-v", "--yes")
    assert (shop.services(), shop.volumes()) == ([], [])


@pytest.mark.campaign
def test_what_is_refused_changes_nothing(shop: ComposeFolder) -> None:
    shop.write(DB, WEB)
    refused = shop.covey("stack", "deploy", "-c", "compose.yaml", "other", code=1).stderr
    assert f"services.web.volumes: no node has {shop.path}/html" in refused
    assert "create service shop_web" in shop.compose("up", "--dry-run")
    assert "not one of the services" in shop.compose("up", "--scale", "nosuch=2", code=1)
    assert (shop.services(), (shop.path / "html").exists()) == ([], False)
    shop.compose("up", "-d")
    assert shop.compose("exec", "web", "sh", "-c", 'echo "$WORD"') == "a b\n"
    assert sorted(shop.compose("ps", "--format", "{{.Name}}").split()) == ["shop_db.1", "shop_web.1"]
    assert "made by `covey compose`" in shop.covey("stack", "rm", "shop", code=1).stderr
    assert "nothing was removed" in shop.compose("down", "-v", code=1)
    assert (shop.services(), shop.volumes()) == (["shop_db", "shop_web"], ["shop_data"])
    shop.compose("down")
    assert (shop.services(), shop.volumes()) == ([], ["shop_data"])


@pytest.mark.campaign
def test_a_folder_leaves_the_stack_of_its_name_alone(shop: ComposeFolder) -> None:
    shop.write(DB)
    deploy = ("stack", "deploy", "-c", "compose.yaml", "shop")
    shop.covey(*deploy)
    tasks = shop.dev.running("shop_db")
    for words in ("up -d", "down", "down db", "down -vy", "restart", "stop", "scale db=0", "exec db true"):
        assert "add --take-over" in shop.compose(*words.split(), code=1)
    assert "add --take-over" in shop.compose("run", "db", "true", code=125)
    assert "was not made by `covey compose`" in shop.compose("ps")
    assert shop.dev.running("shop_db") == tasks

    shop.compose("up", "-d", "--take-over")
    assert shop.compose("ls", "-q") == "shop\n"
    assert "made by `covey compose`" in shop.covey(*deploy, code=1).stderr
    by_docker = docker(shop.dev.paths.docker_socket("m1"), *deploy, folder=shop.path)
    assert by_docker.returncode == 1
    assert "made by `covey compose`" in by_docker.stderr
    shop.covey(*deploy, "--take-over")
    assert "| db is up" in shop.covey("stack", "logs", "shop").stderr
    shop.covey("stack", "rm", "shop")
    assert "did not create are kept" in shop.compose("down", "-vy")
    assert shop.volumes() == ["shop_data"]


@pytest.mark.campaign
def test_up_without_detach_ends_with_its_tasks_or_by_ctrl_c(shop: ComposeFolder) -> None:
    shop.write(SEED)
    for _ in range(2):  # the second time it has ended, and is started again
        assert shop.covey("compose", "up", "--no-log-prefix").stdout == "seeded\n"
    shop.write(DB)
    command = [sys.executable, "-m", "cli", "compose", "up", "--remove-orphans"]
    with subprocess.Popen(
        command, cwd=shop.path, env=shop.variables, stdout=subprocess.PIPE, text=True
    ) as up:
        try:
            assert up.stdout is not None
            assert up.stdout.readline().endswith("| db is up\n")
            up.send_signal(signal.SIGINT)
            assert up.wait(60) == 130
        finally:
            up.kill()
    assert (shop.services(), shop.dev.running("shop_db")) == (["shop_db"], [])
    shop.write(DB.replace("db is up", "db is new"))
    assert "Started service shop_db" in shop.compose("up", "-d")
    shop.dev.until("the new line", lambda: "| db is new" in shop.compose("logs"))
    (before,) = shop.dev.running("shop_db")
    shop.compose("restart")
    assert [task.id != before.id for task in shop.dev.running("shop_db")] == [True]


@pytest.mark.campaign
def test_some_services_and_one_off_tasks(shop: ComposeFolder) -> None:
    tool = "tool: {{image: '{tools}', profiles: [tools], depends_on: [db], volumes: ['data:/d', 'own:/own']}}"
    shop.write(DB, WEB, SEED, tool, on="node.hostname==w1", volumes="{data: , own: }")
    first = shop.covey(
        "compose", "run", "--rm", "tool", "sh", "-c", "echo a > /own/a; ping -c1 db; exit 4", code=4
    )
    assert "bytes from" in first.stdout, first.stderr
    assert shop.services() == ["shop_db"]
    shop.compose("exec", "db", "sh", "-c", "echo b > /data/b")
    assert shop.covey("compose", "run", "tool", "cat", "/own/a", "/d/b").stdout == "a\nb\n"

    assert "no longer define" not in shop.compose("up", "-d", "--scale", "web=2", "--remove-orphans", "web")
    assert len(shop.dev.running("shop_web")) == 2
    assert shop.compose("ps", "--services").split() == ["db", "web"]
    shop.write(
        WEB, SEED, tool, on="node.hostname==w1", volumes="{data: {external: true, name: shop_data}, own: }"
    )
    shop.compose("down", "-vy")
    assert (shop.services(), shop.volumes()) == ([], ["shop_data"])


@pytest.mark.campaign
def test_a_password_is_neither_guessed_nor_shown(shop: ComposeFolder) -> None:
    login = (
        "login: {{image: '{tools}', command: [$SHOP_PW], environment: {{PW: $SHOP_PW}}, restart: 'no', "
        + _QUICK
        + "}}"
    )
    shop.write(login, SEED)
    for words in (("up", "-d"), ("watch",)):
        assert "the variable SHOP_PW is not set\n" in shop.compose(*words, code=1)
    assert "the variable SHOP_PW is not set\n" in shop.compose("run", "--rm", "login", code=125)
    assert shop.services() == []
    assert shop.covey("compose", "run", "--rm", "-ePW=x", "login", "echo", "ran").stdout == "ran\n"

    shop.variables["SHOP_PW"] = "open-sesame"  # the runtime's error quotes it, as there is no such program
    shop.compose("up", "-d", "login", code=1)
    shop.dev.until("the reason", lambda: "open-sesame" in shop.compose("history", "--show-values"))
    for form in ("table", "json"):
        assert "sesame" not in shop.compose("history", "--format", form)


@pytest.mark.campaign
def test_up_and_run_build_what_is_missing(shop: ComposeFolder, tmp_path: Path) -> None:
    def change(word: str) -> None:
        (shop.path / "word").write_text(word)

    (shop.path / "Dockerfile").write_text(f"FROM {shop.dev.tools}\nCOPY word /word\n")
    shop.write("app: {{build: ., " + _QUICK + "}}")
    shop.variables |= private_buildah(tmp_path / "builder")
    with forwarding(shop.dev):
        change("first")
        assert shop.covey("compose", "run", "--rm", "app", "cat", "/word").stdout == "first"
        change("second")
        shop.compose("up", "-d")
        assert shop.compose("exec", "app", "cat", "/word") == "first"
        shop.compose("build")
        shop.compose("up", "-d")
        assert shop.compose("exec", "app", "cat", "/word") == "second"
        assert "No changes" in shop.compose("up", "-d", "--build")
    shop.compose("down")
    remove_name(shop.dev, "shop-app:latest")


@pytest.mark.campaign
def test_a_deploy_from_another_checkout_names_the_folder_with_the_data(
    shop: ComposeFolder, tmp_path: Path
) -> None:
    (tmp_path / "colleague").mkdir()
    other = ComposeFolder(shop.dev, tmp_path / "colleague")
    for each in (shop, other):
        each.write(DB.replace("'data:/data'", "'./rows:/data'"))
    (shop.path / "rows").mkdir()
    shop.covey("stack", "deploy", "-c", "compose.yaml", "shop")
    said = other.covey("stack", "deploy", "-c", "compose.yaml", "shop", code=1).stderr
    assert f"the service has its files in {shop.path}/rows now" in said
    (other.path / "rows").mkdir()
    shop.covey("exec", "shop_db", "touch", "/data/row")
    deploy, risk = (
        ("stack", "deploy", "-c", "compose.yaml", "shop"),
        f"instead of its data in folder {shop.path}/rows",
    )
    shop.dev.until("the report of the write", lambda: risk in other.covey(*deploy, "--plan").stderr)
    assert risk in other.covey(*deploy, code=1).stderr
