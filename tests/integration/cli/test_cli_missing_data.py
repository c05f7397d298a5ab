"""What the `covey` command prints, and how it ends, if a task cannot have its data."""

from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from covey.model.objects import Volume
from manager.store.draft import Draft
from manager.volumes import records
from tests.support.commands.cli_command import covey
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.commands.warm_covey import DATA_WAIT_S
from tests.support.runs.leftovers import prefix

WAYS = (
    "volume data is on node w1 (drained)",
    "covey volume move data",
    "covey service start --empty shop_db",
)
STACK = """
services:
  db: {image: img, volumes: ["data:/data"]}
volumes: {data: {name: data}}
"""
WITH_APP = STACK.replace("services:", "services:\n  app: {image: img, depends_on: [db]}")


def _fill_volume(draft: Draft) -> None:
    (volume,) = draft.all(Volume)
    records.amend(draft, replace(volume, is_written=True))


@pytest.fixture
def fake_cluster() -> Iterator[FakeCluster]:
    """A cluster in which shop_db has its volume on w1."""
    with TemporaryDirectory(prefix=f"{prefix()}-md-") as folder, FakeCluster(Path(folder)) as made:
        (made.root / "db.yml").write_text(STACK)
        covey(made, "node", "update", "--availability", "pause", "m1")
        covey(made, "stack", "deploy", "-c", str(made.root / "db.yml"), "shop")
        covey(made, "node", "update", "--availability", "active", "m1")
        made.change(_fill_volume)
        yield made


def test_a_drain_succeeds_and_later_commands_fail_while_a_task_waits(fake_cluster: FakeCluster) -> None:
    _, drained = covey(fake_cluster, "node", "update", "--availability", "drain", "w1")
    assert "--move-volumes w1" in drained
    assert drained.endswith("w1 is drained.\n")
    soon = {DATA_WAIT_S: "0"}
    (file := fake_cluster.root / "app.yml").write_text(WITH_APP)
    deployed, _ = covey(fake_cluster, "stack", "deploy", "-c", str(file), "shop", code=1, **soon)
    assert "shop_app: task shop_db.1" in deployed
    for text in (
        drained,
        deployed,
        covey(fake_cluster, "stack", "deploy", "--plan", "-c", str(file), "shop")[1],
        covey(fake_cluster, "stack", "ps", "shop")[1],
        covey(fake_cluster, "service", "scale", "-q", "shop_db=1", code=1, **soon)[1],
        covey(fake_cluster, "exec", "shop_db", "true", code=1)[1],
    ):
        assert all(way in text for way in WAYS), text


def test_after_a_drain_commands_say_that_a_task_started_empty(fake_cluster: FakeCluster) -> None:
    covey(fake_cluster, "cluster", "update", "--data-wait", "0s")
    covey(fake_cluster, "node", "update", "--availability", "drain", "w1")
    for words in (("service", "scale", "-q", "shop_db=1"), ("service", "ps", "shop_db")):
        told = covey(fake_cluster, *words)[1]
        assert "shop_db started with an empty volume data" in told
        assert "its earlier data was on node w1" in told


def test_a_drain_names_its_remedies_once(fake_cluster: FakeCluster) -> None:
    (file := fake_cluster.root / "two.yml").write_text(
        STACK.replace("services:", "services:\n  app: {image: img, volumes: [data:/data]}")
    )
    covey(fake_cluster, "stack", "deploy", "-c", str(file), "shop")
    for flags in (["--plan"], []):
        said = "".join(covey(fake_cluster, "node", "update", "--availability", "drain", *flags, "w1"))
        assert said.count("waits for its data") == 2
        assert said.count("covey volume move") == said.count("covey service start --empty SERVICE") == 1
