"""With no option set, deploys guess no values, and plans and histories show none."""

from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.cli_command import covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix

FILE = """
name: shop
services:
  cache:
    image: web
    command: redis-server --requirepass ${CACHE_PW}
    ports: ["${BIND_IP}:8402:80"]
    healthcheck: {test: "redis-cli -a ${CACHE_PW} ping"}
  app:
    image: web
    environment: {URL: "redis://:${CACHE_PW}@cache", WORKERS: 1}
    deploy: {labels: {dsn: "user:${CACHE_PW}@tcp(cache)"}}
"""


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Write the file, which `covey compose` finds by a variable. Returns the option for `covey stack`."""
    (path := tmp_path / "compose.yaml").write_text(FILE)
    monkeypatch.setenv("COMPOSE_FILE", str(path))
    return f"--compose-file={path}"


@pytest.fixture
def cluster() -> Iterator[FakeCluster]:
    with TemporaryDirectory(prefix=f"{prefix()}-values-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def set_password(folder: Path, password: str) -> None:
    (folder / ".env").write_text(f"CACHE_PW={password}\nBIND_IP=127.0.0.1\n")


def test_deploys_and_their_plans_refuse_unset_variables(cluster: FakeCluster, file: str) -> None:
    for words in (
        ("stack", "deploy", file, "-d"),
        ("stack", "deploy", file, "--plan"),
        ("stack", "diff", file),
        ("compose", "up", "-d"),
        ("compose", "up", "--dry-run"),
    ):
        _, err = covey(cluster, *words, code=1)
        assert "services.cache.command: the variable CACHE_PW is not set\n" in err
        assert "services.cache.ports.0: the variable BIND_IP is not set\n" in err
    assert not listed(cluster, "service", "ls")
    for words in (("stack", "config", file), ("compose", "config")):
        assert "a deploy would fail: the variable BIND_IP" in covey(cluster, *words)[1]
    covey(cluster, "compose", "ps")
    covey(cluster, "compose", "down")


def test_an_env_file_that_gives_two_values_is_refused(
    cluster: FakeCluster, file: str, tmp_path: Path
) -> None:
    set_password(tmp_path, '"a word"')
    (tmp_path / "compose.yaml").write_text(f"{FILE}    env_file: .env\n")
    assert "CACHE_PW: this gets two values" in covey(cluster, "stack", "deploy", file, "-d", code=1)[1]


def check_hidden(cluster: FakeCluster, *words: str) -> str:
    said = "".join(covey(cluster, *words))
    assert "(hidden)" in said, words
    assert "sesame" not in said, words
    asked = "".join(covey(cluster, *words, "--show-values"))
    assert "old-sesame" in asked, words
    assert "(hidden)" not in asked, words
    return said


def test_plans_and_histories_hide_values_unless_asked(
    cluster: FakeCluster, file: str, tmp_path: Path
) -> None:
    set_password(tmp_path, "old-sesame")
    covey(cluster, "stack", "deploy", file, "-d")
    set_password(tmp_path, "new-sesame")
    said = check_hidden(cluster, "stack", "deploy", file, "--plan")
    assert "args: redis-server --requirepass (hidden) → redis-server --requirepass (hidden)" in said
    check_hidden(cluster, "stack", "diff", file)
    check_hidden(cluster, "compose", "up", "--dry-run", "--take-over")
    check_hidden(cluster, "service", "update", "--plan", "--env-add=URL=new-sesame", "shop_app")
    covey(cluster, "stack", "deploy", file, "-d")
    for service in ("shop_app", "shop_cache"):
        check_hidden(cluster, "service", "history", service)
        check_hidden(cluster, "service", "history", "--format=json", service)
        check_hidden(cluster, "service", "rollback", "--plan", service)
        check_hidden(cluster, "service", "update", "--rollback", "--plan", service)
    check_hidden(cluster, "stack", "rollback", "--plan", "--to=1", "shop")
    check_hidden(cluster, "compose", "rollback", "--plan", "--to=1", "--take-over")
    for words in (("stack", "history", "shop"), ("compose", "history", "--show-values")):
        assert "env URL" in covey(cluster, *words)[0]


@pytest.mark.parametrize(
    "keys",
    [
        'healthcheck: {test: [CMD, "true", -a, "${CACHE_PW}"]}',
        'command: ["--license=${CACHE_PW}"]',
        'labels: {a: "${CACHE_PW}"}',
        'deploy: {labels: {a: "${CACHE_PW}"}}',
    ],
)
def test_a_value_that_only_the_files_know_as_a_variable_is_hidden(
    cluster: FakeCluster, file: str, tmp_path: Path, keys: str
) -> None:
    (tmp_path / "compose.yaml").write_text(f"name: shop\nservices: {{app: {{image: web, {keys}}}}}")
    for password in ("old-sesame", "new-sesame"):
        set_password(tmp_path, password)
        covey(cluster, "stack", "deploy", file, "-d")
    check_hidden(cluster, "service", "history", "shop_app")
    check_hidden(cluster, "service", "history", "--format=json", "shop_app")
    check_hidden(cluster, "service", "rollback", "--plan", "shop_app")
    check_hidden(cluster, "stack", "rollback", "--plan", "--to=1", "shop")
    (tmp_path / "compose.yaml").write_text("name: shop\nservices: {app: {image: web}}")
    assert "sesame" not in "".join(covey(cluster, "stack", "deploy", file, "--plan"))


def test_a_plan_hides_the_labels_of_a_volume(cluster: FakeCluster, file: str, tmp_path: Path) -> None:
    (tmp_path / "compose.yaml").write_text(
        "name: shop\nservices: {app: {image: web, volumes: ['da:/d']}}\nvolumes: {da: {labels: {k: $CACHE_PW}}}"
    )
    set_password(tmp_path, "old-sesame")
    covey(cluster, "stack", "deploy", file, "-d")
    set_password(tmp_path, "new-sesame")
    said = "".join(covey(cluster, "stack", "deploy", file, "--plan"))
    assert "mount /d: (hidden)" in said
    assert "sesame" not in said
