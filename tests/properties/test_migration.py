"""Exports, imports, changes in the swarm and kills, in any order: a service starts right, or not at all."""

import asyncio
from contextlib import suppress
from typing import Any, cast
from unittest.mock import AsyncMock

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from cli.migration.exported import SwarmExport
from cli.migration.io.import_run import ImportCallbacks
from cli.migration.io.importer import run_import
from cli.migration.io.swarm_reader import ExportOptions, read_swarm
from cli.migration.next_steps import ImportOutcome
from cli.migration.options import ImportOptions
from covey.model.specs import ServiceSpec
from tests.fakes.fake_migration import NODES, Killed, ModelCluster, ModelService, ModelSwarm, archive_of

QUIET = ImportCallbacks(*cast(Any, [lambda *_: None] * 5))


class Move:
    """One move. Its methods are what can happen; each gets a service and a number, which it may ignore."""

    def __init__(self) -> None:
        self.swarm = ModelSwarm({"db": ModelService("db"), "seed": ModelService("seed", restart="none")})
        self.cluster = ModelCluster(self.swarm, self.check_start)
        self.exports = list[SwarmExport]()
        self.numbers = {name: [1] for name in self.swarm.services}  # the last is the right one
        self.has_forgotten = False
        self.seen_ended = set[str]()  # the last that Covey has seen of them is that they had ended
        for each in self.swarm.services.values():
            self.swarm.write(each)

    def check_start(self, spec: ServiceSpec) -> None:
        service = self.swarm.services[spec.name]
        assert not service.replicas, "it still runs in the swarm, or has completed there"
        assert spec.task.container.image.startswith(f"{spec.name}:{service.release}"), "it is an old release"
        assert service.image not in self.swarm.deleted
        # The swarm keeps one earlier spec, so an update after the stop loses the last number.
        was_updated = service.previous is not None and not service.previous["Mode"]["Replicated"]["Replicas"]
        assert spec.mode.replicas in self.numbers[spec.name][0 if was_updated else -1 :]
        copies = [data for (_, name), data in self.cluster.archives.items() if name == spec.name and data]
        assert copies == [archive_of(self.swarm.rows[service.node, spec.name])], (
            "it is not the last task's data"
        )

    # --- in the swarm ---

    def write(self, service: ModelService, _: int) -> None:
        if service.replicas and service.state == "running":
            self.swarm.write(service)

    def release(self, service: ModelService, _: int) -> None:
        service.update(release=service.release + 1, state="running")

    def scale(self, service: ModelService, number: int) -> None:
        if service.replicas and service.state == "running":
            service.update(replicas=number + 1)
            self.numbers[service.name].append(number + 1)

    def reschedule(self, service: ModelService, number: int) -> None:
        if service.replicas and service.state == "running":
            service.node = NODES[number % 2]
            self.swarm.write(service)

    def complete(self, service: ModelService, _: int) -> None:
        if service.replicas and service.restart == "none":
            service.state, service.version = "complete", service.version + 1

    def delete_image(self, service: ModelService, _: int) -> None:
        self.swarm.deleted.add(service.image)

    def stop(self, service: ModelService, _: int = 0) -> None:
        if service.replicas and service.state == "running":
            service.update(replicas=0)

    # --- with Covey ---

    def export(self, *_: object) -> None:
        self._export(self.exports[-1] if self.exports else None)

    def export_to_new_file(self, *_: object) -> None:
        self.has_forgotten = True
        self._export(None)

    def _look(self) -> None:
        for each in (each for each in self.swarm.services.values() if each.replicas):
            (self.seen_ended.add if each.state == "complete" else self.seen_ended.discard)(each.name)

    def _export(self, earlier: SwarmExport | None) -> None:
        self._look()
        found = read_swarm(ExportOptions("ssh://h1"), earlier).export
        self.exports.append(msgspec.json.decode(msgspec.json.encode(found), type=SwarmExport))

    def run(self, export: SwarmExport, **options: Any) -> ImportOutcome:
        return asyncio.run(
            run_import(cast(Any, None), cast(Any, self.cluster), export, ImportOptions(**options), QUIET)
        )

    def import_(self, _: ModelService, number: int) -> None:
        self._look()
        self.run(self.exports[-1], copy_live=number == 0)

    def import_older(self, _: ModelService, number: int) -> None:
        self._look()
        self.run(self.exports[number % len(self.exports)])

    def import_and_die(self, _: ModelService, number: int) -> None:
        self.seen_ended |= {name for name, each in self.swarm.services.items() if each.state == "complete"}
        self.cluster.steps_left = number + 1
        with suppress(Killed):
            self.run(self.exports[-1])
        self.cluster.steps_left = -1

    def plan(self, *_: object) -> None:
        self.cluster.steps_left = 1  # it must not change anything
        self.run(self.exports[-1], plan=True)
        self.cluster.steps_left = -1

    def stop_in_the_cluster(self, *_: object) -> None:
        for id in self.cluster.started:
            self.cluster.set_stopped(id, stopped=True)

    def finish(self) -> None:
        """Do what an operator would: all that was meant to run then does."""
        self.swarm.deleted.clear()
        for each in self.swarm.services.values():
            self.stop(each)
        self.export()
        nodes = {name: each.node for name, each in self.swarm.services.items()}
        left = self.run(self.exports[-1], volume_nodes=nodes).left
        started = {self.cluster.details[id].service.name for id in self.cluster.started}
        meant = {name for name, each in self.swarm.services.items() if each.state == "running"}
        assert self.has_forgotten or started == meant or ("db" in started and "seed" in self.seen_ended), left


STEPS = st.tuples(
    st.sampled_from(
        """write release scale reschedule complete delete_image stop stop export export export_to_new_file import_ import_
        import_older import_and_die import_and_die plan stop_in_the_cluster""".split()
    ),
    st.sampled_from(["db", "seed"]),
    st.integers(0, 30),
)


def story(words: str, service: str = "db") -> list[tuple[str, str, int]]:
    return [(each, service, 1) for each in words.split()]


@given(st.lists(STEPS, min_size=4, max_size=25))
@example(story("import_ release stop import_"))
@example(story("import_ release export stop import_older import_"))
@example(story("import_ stop export_to_new_file import_"))
@example(story("reschedule stop export import_"))
@example(story("import_ reschedule stop export_to_new_file import_"))
@example(story("reschedule import_ stop export import_"))
@example(story("import_ reschedule export_to_new_file stop export import_"))
@example(story("complete import_", "seed"))
@example(story("import_ delete_image stop import_"))
@example(story("complete export release import_ stop", "seed"))
@example(story("complete import_ release export stop", "seed"))
def test_a_service_starts_in_its_last_release_on_its_last_data_or_not_at_all(
    steps: list[tuple[str, str, int]],
) -> None:
    move = Move()
    with pytest.MonkeyPatch.context() as patch:
        move.cluster.install(patch)
        move.export()
        for action, name, number in steps:
            getattr(move, action)(move.swarm.services[name], number)
        move.finish()


def test_a_copy_on_another_node_than_to_names_does_not_start_a_service() -> None:
    move = Move()
    db = move.swarm.services["db"]
    with pytest.MonkeyPatch.context() as patch:
        move.cluster.install(patch)
        move.export()
        move.stop(db)
        move.delete_image(db, 0)
        move.run(move.exports[-1])
        move.swarm.deleted.clear()
        outcome = move.run(move.exports[-1], renamed={"h1": "h2"})
    assert ("db" in outcome.started, outcome.volumes["db"].is_disputed) == (False, True)


@pytest.mark.parametrize("copy_live", [False, True])
def test_the_real_move_does_not_take_the_data_of_a_test_run(copy_live: bool) -> None:
    move = Move()
    with pytest.MonkeyPatch.context() as patch:
        cluster = move.cluster = ModelCluster(move.swarm, lambda _: None)
        cluster.install(patch)
        move.export()
        move.run(move.exports[-1], copy_live=True, start_anyway=True)
        cluster.archives["h1", "db"] = archive_of("rows of the test run")
        cluster.details.clear()
        cluster.started.clear()
        for each in move.swarm.services.values():
            move.stop(each)
        outcome = move.run(move.exports[-1], copy_live=copy_live)
    assert (list(outcome.started), outcome.volumes["db"].is_disputed) == (["seed"], True)


class BindingService(ModelService):
    def spec(self) -> dict[str, Any]:
        spec = super().spec()
        spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = [
            {"Type": "bind", "Source": "/srv/db", "Target": "/data"}
        ]
        return spec


def test_a_test_run_on_a_bound_folder_is_not_taken_for_the_move() -> None:
    move = Move()
    move.swarm.services["db"] = db = BindingService("db")
    with pytest.MonkeyPatch.context() as patch:
        move.cluster = ModelCluster(move.swarm, lambda _: None)
        move.cluster.install(patch)
        patch.setattr("cli.migration.io.service_import.bound_folders", AsyncMock(return_value=[]))
        move.export()
        assert "db" in move.run(move.exports[-1], start_anyway=True).started
        move.stop(db)
        left = move.run(move.exports[-1]).left
    assert any(
        "db has started here before, and does not have the swarm's later writes" in each for each in left
    )
