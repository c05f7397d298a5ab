"""When an imported service starts, and what is said if it does not."""

import subprocess
from dataclasses import replace as with_facts
from typing import Any

import pytest
from msgspec.structs import replace

from cli.migration.exported import LastRun, MountedVolume, SwarmExport, SwarmNode, SwarmService, SwarmVolume
from cli.migration.history import STOP_CONSTRAINT, before_stop, changed_settings, history_of
from cli.migration.next_steps import ImportOutcome
from cli.migration.record import CopyReceipt, ImportRecord
from cli.migration.start_rule import (
    FolderFacts,
    Obstacle,
    StartFacts,
    SwarmActivity,
    Verdict,
    VolumeFacts,
    decide,
)
from cli.migration.swarm_placement import written_folders
from cli.migration.translation import Translation
from covey.model.objects import Node, NodeDescription, Volume
from covey.model.objects_by_id import ObjectsById, rows_of
from covey.model.states import VolumeState

H1, H2 = (Node(id=f"id-{name}", description=NodeDescription(hostname=name)) for name in ("h1", "h2"))
DATA = {"Type": "volume", "Source": "data", "Target": "/data"}
BIND = {"Type": "bind", "Source": "/srv/site", "Target": "/site"}
COPIED = VolumeFacts(copies={"h1": H1}, has_files=True, options={})


def service(*mounts: dict[str, Any], name: str = "db", mode: Any = None, **task: Any) -> SwarmService:
    task = {"ContainerSpec": {"Image": "app:1", "Mounts": list(mounts)}, **task}
    spec = {"Name": name, "Mode": mode or {"Replicated": {"Replicas": 2}}, "TaskTemplate": task}
    volumes = (MountedVolume("data", "/data", ("h1",)) for each in mounts if each["Type"] == "volume")
    return SwarmService(spec, ("h1",), tuple(volumes), version=7)


def facts(source: SwarmService, live: SwarmService | None = None, **more: Any) -> StartFacts:
    spec = Translation(SwarmExport("s", "", "", services=(source,))).services[source.name]
    swarm = SwarmActivity(services={source.name: live or source})
    return with_facts(
        StartFacts(source, spec, swarm, [H1, H2], {"h1": H1, "h2": H2}, volumes={"data": COPIED}), **more
    )


def said(given: StartFacts) -> str:
    verdict = decide(given)
    assert verdict.starts != bool(verdict.at_rest or verdict.obstacles)
    return " ".join([verdict.at_rest, *(each.text for each in verdict.obstacles)]).strip()


def folder(in_swarm: str | None, **in_cluster: str | None) -> list[FolderFacts]:
    return [
        FolderFacts("/srv/site", {"h1": in_swarm}, {f"id-{node}": each for node, each in in_cluster.items()})
    ]


ON_H1 = {"Constraints": ["node.hostname==h1"]}
GLOBAL = {"Global": {}}
WITH_OPTIONS = DATA | {
    "VolumeOptions": {"DriverConfig": {"Options": {"type": "none", "o": "bind", "device": "/d"}}}
}
NEVER = {"Condition": "none"}


@pytest.mark.parametrize(
    "given",
    [
        facts(service(DATA)),
        facts(service(DATA, mode=GLOBAL, Placement=ON_H1)),
        facts(service(DATA, mode=GLOBAL), volumes={"data": with_facts(COPIED, has_files=False)}),
        facts(service(BIND), folders=folder("a", h1="a", h2="a")),
        facts(service(BIND), folders=folder("", h1="")),
        facts(service(BIND, Placement=ON_H1), folders=folder("a", h1="a", h2="")),
        facts(service(), swarm=SwarmActivity(frozenset({"db"}), services={}), start_anyway=True),
        facts(service(RestartPolicy=NEVER), swarm=SwarmActivity(is_off=True)),
    ],
)
def test_a_service_starts_if_nothing_speaks_against_it(given: StartFacts) -> None:
    assert decide(given) == Verdict()


@pytest.mark.parametrize(
    ("given", "words"),
    [
        (facts(service(), replace(service(), last_run=LastRun(1, has_ended=True))), "it has ended"),
        (
            facts(replace(service(), last_run=LastRun(1, has_ended=True)), swarm=SwarmActivity(is_off=True)),
            "it has ended",
        ),
        (
            facts(replace(service(RestartPolicy=NEVER), version=0), swarm=SwarmActivity(is_off=True)),
            "may have ended",
        ),
        (facts(service(mode={"Replicated": {"Replicas": 0}})), "0 replicas"),
        (facts(service(), swarm=SwarmActivity(services={})), "removed from the swarm"),
        (
            facts(service(), service(ForceUpdate=1), start_anyway=True),
            "changed in the swarm since the export (ForceUpdate)",
        ),
        (
            facts(service(), no_node="no node allows CAP_SYS_ADMIN"),
            "no node can run its tasks (no node allows",
        ),
        (
            facts(replace(service(), last_run=LastRun(1, is_half_updated=True))),
            "a different release from its spec's",
        ),
        (
            facts(replace(service(), image_id="old", last_run=LastRun(1, image="new"))),
            "have run a different image with the same tag",
        ),
        (
            facts(service(BIND), folders=[FolderFacts("/srv/site", {"h1": "new", "h2": "old"}, writes=True)]),
            "different files",
        ),
        (
            facts(service(BIND), folders=[FolderFacts("/var/lib/docker/volumes", is_in_docker_volumes=True)]),
            "Docker's old copies of the volumes",
        ),
        (
            facts(service(BIND), folders=[FolderFacts("/srv", swarm_writers={"web": True})]),
            "web still writes to /srv",
        ),
        (facts(service(), image_problem="no such manifest"), "--save-image db"),
        (facts(service(Placement={"Constraints": ["node.labels.a==b"]})), "no active node"),
        (facts(service(WITH_OPTIONS)), "--mount-add type=volume,source=data,target=/data db"),
        (facts(service(DATA, mode=GLOBAL)), "on h2 it would start without"),
        (facts(service(DATA, Placement={"Constraints": ["node.hostname==h2"]})), "exclude node h1"),
        (
            facts(
                service(DATA, Placement=ON_H1),
                volumes={"data": VolumeFacts(has_files=True, also_on=frozenset({H2.id}))},
            ),
            "on h1 it would start without",
        ),
        (
            facts(
                service(DATA),
                volumes={"data": VolumeFacts(has_files=True, also_on=frozenset({H2.id}), is_mounted=True)},
            ),
            "--constraint-add node.hostname==h2 db",
        ),
        (facts(service(BIND), folders=folder("a", h1="a", h2="")), "missing or empty on h2"),
        (facts(service(BIND), folders=folder(None, h1="a", h2="")), "missing or empty on h2"),
        (facts(service(BIND), folders=folder("a", h1="b", h2="a")), "on h1 has other files"),
        (facts(service(BIND), folders=folder("", h2="")), "is missing on h1"),
        (
            facts(service(), anonymous={"/cache"}),
            "`covey service start db` once the import names no other reason",
        ),
    ],
)
def test_a_service_is_kept_stopped_with_the_reason(given: StartFacts, words: str) -> None:
    assert words in said(given)


def test_what_cannot_be_known_is_a_warning() -> None:
    old = replace(service(BIND, RestartPolicy={"Condition": "on-failure"}), version=0)
    verdict = decide(facts(old, swarm=SwarmActivity(is_off=True), folders=folder("a", h1="a", h2=None)))
    assert verdict.starts
    assert ["ended" in verdict.unknown[0], "listed on h2" in verdict.unknown[1]] == [True, True]


def test_only_what_the_stop_settles_leaves_a_service_ready_for_it() -> None:
    running = SwarmActivity(frozenset({"db"}), services={"db": service(DATA)})
    waiting = {"data": with_facts(COPIED, problem="it is written", waits_for_stop=True)}
    given = facts(service(DATA), swarm=running, volumes=waiting)
    assert (decide(given).starts, decide(given).is_ready) == (False, True)
    assert not decide(with_facts(given, image_problem="gone")).is_ready
    assert not decide(with_facts(given, volumes={"data": VolumeFacts("no such node")})).is_ready


def test_the_stop_is_no_change_and_loses_nothing() -> None:
    before = service(DATA)
    stopped = replace(
        service(DATA, mode={"Replicated": {"Replicas": 0}}),
        nodes=(),
        volumes=(MountedVolume("data", "/data"),),
    )
    assert before_stop(stopped, history_of(before)) == replace(before, is_stopped=True)
    assert changed_settings(
        before, before_stop(replace(stopped, previous_replicas=5), history_of(before))
    ) == ["Mode"]
    everywhere = service(DATA, BIND, mode=GLOBAL)
    rewritten = service(
        BIND, DATA, mode=GLOBAL, Placement={"Constraints": [STOP_CONSTRAINT]}, Resources={"Limits": {}}
    )
    assert changed_settings(everywhere, before_stop(rewritten, None)) == []


def test_a_service_that_a_drain_has_ended_was_meant_to_run() -> None:
    running = replace(service(RestartPolicy=NEVER), last_run=LastRun(1))
    drained = replace(running, last_run=LastRun(2, has_ended=True, was_interrupted=True))
    assert [before_stop(drained, each).last_run.has_ended for each in (None, history_of(running))] == [
        True,
        False,
    ]


def test_no_advice_overwrites_a_folder_that_another_service_has_written() -> None:
    (alone,) = folder("a", h1="b", h2="a")
    assert "--numeric-ids --delete -b --backup-dir=/srv/site.old" in said(
        facts(service(BIND), folders=[alone])
    )
    assert "rsync" not in said(facts(service(BIND), folders=[with_facts(alone, writers=["web"])]))


def outcome(swarm: SwarmActivity, *services: SwarmService, **more: Any) -> ImportOutcome:
    nodes = tuple(SwarmNode(f"id{name}", name, f"ssh://root@{name}", "/docker") for name in ("h1", "h2"))
    export = SwarmExport(
        "s", "ssh://h2", "", nodes, services, volumes=(SwarmVolume("data", "h1", "/docker/data/_data"),)
    )
    record = ImportRecord(copies={"data": {"h1": CopyReceipt(H1.id)}})
    plain = ImportOutcome(export, swarm, record, [], services, {}, {}, (), {"data": COPIED}, [H1])
    return with_facts(plain, **more)


def test_no_stop_is_advised_for_a_stack_that_would_not_start() -> None:
    def of_shop(name: str) -> SwarmService:
        made = service(name=name)
        return replace(made, spec=made.spec | {"Labels": {"com.docker.stack.namespace": "shop"}})

    services = of_shop("web"), of_shop("not_created"), service(name="alone"), service(name="held")
    verdicts = {"web": Verdict(), "alone": Verdict(), "held": Verdict(obstacles=(Obstacle("no image"),))}
    done = outcome(SwarmActivity(frozenset(each.name for each in services)), *services, verdicts=verdicts)
    assert [[each.name for each in done.to_stop(ready=ready)] for ready in (True, False)] == [
        ["alone"],
        ["web", "held"],
    ]


@pytest.mark.parametrize("failing", range(7))
def test_the_way_back_starts_nothing_after_a_failure(failing: int) -> None:
    db = service(DATA)
    idle = frozenset({"h1"})
    swarm = SwarmActivity(services={"db": replace(db, is_stopped=True)}, down=idle, drained=idle)
    lines = outcome(swarm, db, started={"db": "id"}).way_back("ssh://root@h1").commands()
    programs = "".join(
        f'{name}() {{ echo "$*"; [ $((n += 1)) != {failing + 1} ]; }}\n'
        for name in ("covey", "ssh", "docker")
    )
    done = subprocess.run(
        ["sh", "-c", programs + "\n".join(lines)], capture_output=True, text=True, check=False
    )
    steps = (
        "-H ssh://root@h1 service stop db",
        "copy-back --node h1 --to ssh://root@h1 data /docker/data/_data",
        "coveyd --stop-tasks; fi && systemctl enable --now docker.socket docker",
        "node update --availability active idh1",
        "--constraint-add node.hostname==h1 db",
        "service scale db=2",
    )
    assert [
        step in line for step, line in zip(steps[: failing + 1], done.stdout.splitlines(), strict=True)
    ] == [True] * min(failing + 1, 6)


def test_the_data_of_a_test_run_does_not_go_back() -> None:
    db = service(DATA)
    test_run = outcome(SwarmActivity(frozenset({"db"}), services={"db": db}), db, started={"db": "id"})
    assert not test_run.way_back("ssh://h1").copies
    assert "stays here: volume data" in " ".join(test_run.way_back("ssh://h1").notes())


def test_nor_does_it_while_the_swarms_copy_cannot_be_read() -> None:
    db = service(DATA)
    record = ImportRecord(copies={"data": {"h1": CopyReceipt(H1.id, released=True, is_for_test_run=True)}})
    unread = {"data": VolumeFacts("h1 does not answer")}
    done = outcome(
        SwarmActivity(services={"db": db}), db, started={"db": "id"}, record=record, volumes=unread
    )
    assert not done.way_back("ssh://h1").copies


def test_a_volume_that_binds_a_folder_writes_to_it() -> None:
    options = {"type": "none", "o": "bind", "device": "/srv/db"}
    export = SwarmExport(
        "s", "", "", volumes=(SwarmVolume("data", "h1", "/docker/data/_data", options=options),)
    )
    assert list(written_folders(export, service(DATA, BIND))) == ["/srv/site", "/srv/db"]


def test_no_stop_is_advised_by_the_import_that_begins_a_test_run() -> None:
    services = service(DATA), service(name="web")
    names = frozenset(each.name for each in services)
    verdicts, started = dict.fromkeys(names, Verdict()), dict.fromkeys(names, "id")
    done = outcome(SwarmActivity(names), *services, verdicts=verdicts, started=started)
    assert [each.name for each in done.to_stop(ready=True)] == ["web"]


def test_the_way_back_starts_no_slot_that_may_get_the_node_of_another() -> None:
    volumes = MountedVolume("v1", "/data", ("h1",)), MountedVolume("v2", "/data", ("h2",))
    db = replace(service(DATA), nodes=("h1", "h2"), volumes=volumes)
    back = outcome(SwarmActivity(services={"db": replace(db, is_stopped=True)}), db).way_back("ssh://h1")
    assert "scale" not in " ".join(back.commands())
    assert "It leaves db stopped. First make sure that each of h1" in " ".join(back.notes())


def test_no_rollback_is_advised_after_the_stop() -> None:
    db = replace(service(), last_run=LastRun(is_half_updated=True))
    running = SwarmActivity(frozenset({"db"}), services={"db": db})
    assert ["roll it back" in said(each) for each in (facts(db), facts(db, swarm=running))] == [False, True]


def test_a_volume_goes_back_from_where_it_was_moved_to() -> None:
    states = {H1.id: VolumeState.OLD, H2.id: VolumeState.READY}
    volumes = (Volume(id, name="data", home=id, state=state, is_written=True) for id, state in states.items())
    stored = ObjectsById(rows_of(volumes))
    done = outcome(
        SwarmActivity(is_off=True), service(DATA), started={"db": "id"}, stored=stored, nodes=[H1, H2]
    )
    assert [node for _, node in done.way_back("ssh://h1").copies] == ["h2"]


def test_no_stop_is_advised_for_what_has_started_and_could_not_take_over() -> None:
    swarm, started = SwarmActivity(frozenset({"db"})), {"db": "id"}
    reader = replace(service(DATA), volumes=(MountedVolume("data", "/data", ("h1",), writes=False),))
    assert outcome(swarm, reader, started=started).to_stop(ready=True)
    for more in ({"outdated": {"db"}}, {"volumes": {"data": VolumeFacts("they differ", is_disputed=True)}}):
        assert not outcome(swarm, reader, started=started, **more).to_stop(ready=True)


@pytest.mark.parametrize(
    ("db", "words"),
    [
        (service(DATA, mode=GLOBAL, Placement=ON_H1), "--availability active idh1"),
        (replace(service(DATA, Placement=ON_H1), last_run=LastRun(2, was_interrupted=True)), "--force db"),
    ],
)
def test_the_way_back_returns_what_a_drain_alone_has_ended(db: SwarmService, words: str) -> None:
    swarm = SwarmActivity(services={"db": db}, down=frozenset({"h1"}), drained=frozenset({"h1"}))
    assert words in " ".join(outcome(swarm, db, started={"db": "id"}).way_back("ssh://h1").commands())


def test_the_way_back_starts_no_old_release_on_new_data() -> None:
    swarm = SwarmActivity(services={"db": replace(service(DATA), is_stopped=True)})
    back = outcome(swarm, service(DATA), started={"db": "id"}, updated={"db"}).way_back("ssh://h1")
    assert (
        "scale" in " ".join(back.commands()),
        "the release that it runs here" in " ".join(back.notes()),
    ) == (False, True)


def test_the_way_back_has_the_data_of_a_removed_service_and_revives_a_silent_swarm() -> None:
    record = ImportRecord(copies={"data": {"h1": CopyReceipt(H1.id, released=True)}})
    db = service(DATA, RestartPolicy={"Condition": "on-failure"})
    lines = " ".join(
        outcome(SwarmActivity(unknown="no answer"), db, record=record).way_back("ssh://h1").commands()
    )
    assert (lines.count("copy-back"), lines.count("docker.socket"), lines.count("--force db")) == (1, 2, 1)


def test_rabbitmq_waits_for_the_name_under_which_its_data_is() -> None:
    def named(name: str) -> StartFacts:
        given = facts(service(DATA))
        container = replace(given.spec.task.container, hostname=name)
        return with_facts(given, spec=replace(given.spec, task=replace(given.spec.task, container=container)))

    assert "`covey service update --hostname NAME db`" in said(named("db-{{.Task.Slot}}"))
    assert not said(named("0123456789ab"))
