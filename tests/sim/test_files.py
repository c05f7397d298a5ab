"""A few seeds of the profile "files", and planted bugs that its checks must find."""

from collections import Counter

import pytest
from msgspec.structs import replace

from agent.tasks import volume_exclusion
from covey.model.risks import Risk, RiskKind
from covey.model.specs import Mount, ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import MountKind
from manager.control.services.service_server import ServiceServer
from manager.data_check import check
from manager.data_check.risks import warn_or_refuse
from tests.sim.__main__ import run_seeds
from tests.sim.checkers import InvariantViolation
from tests.sim.files.commands import COMMANDS
from tests.sim.files.stack import ON_SERVER, STACK
from tests.sim.files.world import FilesWorld
from tests.sim.operations.stack import with_constraints, with_container
from tests.sim.planted import Plant, assert_detected


def test_no_slot_gets_other_files_by_surprise() -> None:
    assert run_seeds(1, 12, "files") == []


def test_a_seed_gives_the_same_run_again() -> None:
    runs = [FilesWorld(3) for _ in range(2)]
    for world in runs:
        world.run()
    assert runs[0].safety.applied == runs[1].safety.applied


@pytest.mark.campaign
def test_each_command_and_each_kind_of_change_happens_in_some_run() -> None:
    reports = ("files", "second copy", "true report", "refusal")
    missing = {*COMMANDS, *reports, "data wait", "separate", "chosen"}
    for seed in range(1, 401):
        world = FilesWorld(seed)
        world.run()
        if not (
            missing := missing - world.done - set(world.surprises.seen + Counter(refusal=world.refusals))
        ):
            return
    pytest.fail(f"these never happened: {missing}")


def _overlook(patch: pytest.MonkeyPatch, kind: RiskKind) -> None:
    find_risks = check.find_risks
    patch.setattr(
        check, "find_risks", lambda draft: [each for each in find_risks(draft) if each.kind is not kind]
    )


def overlook_empty_volumes(patch: pytest.MonkeyPatch) -> None:
    _overlook(patch, RiskKind.NO_FILES)


def overlook_second_copies(patch: pytest.MonkeyPatch) -> None:
    _overlook(patch, RiskKind.SECOND_COPY)


def overlook_split_volumes(patch: pytest.MonkeyPatch) -> None:
    _overlook(patch, RiskKind.SPLIT_VOLUME)


def overlook_left_copies(patch: pytest.MonkeyPatch) -> None:
    _overlook(patch, RiskKind.LEFT_COPY)


def overlook_old_copies(patch: pytest.MonkeyPatch) -> None:
    """Only slots that have data are checked."""
    patch.setattr(check, "old_copy_risks", lambda *_: ())


def report_every_change(patch: pytest.MonkeyPatch) -> None:
    """Each change of a service with mounts is said to cost it its files."""
    slot_risks = check.slot_risks

    def always(before, without, forecast) -> list[Risk]:
        guess = Risk(RiskKind.NO_FILES, forecast.service.name, (1,), "/data", "it may lose its files")
        return [*slot_risks(before, without, forecast), guess]

    patch.setattr(check, "slot_risks", always)


def guard_only_the_own_slot(patch: pytest.MonkeyPatch) -> None:
    """A server waits only for the task that it replaces."""
    patch.setattr(volume_exclusion._Start, "_for_server", lambda *_: None)


def take_tools_for_servers(patch: pytest.MonkeyPatch) -> None:
    """Any task waits for any other one that writes to its files."""

    def for_any(start, other, theirs) -> volume_exclusion.VolumeWait | None:
        shares = set(start.mine.targets.values()) & set(theirs.targets.values())
        return volume_exclusion.VolumeWait("waits") if shares else None

    patch.setattr(volume_exclusion._Start, "_for_server", for_any)


def refuse_after_the_commit(patch: pytest.MonkeyPatch) -> None:
    """An update is written without the check, and refused afterwards."""
    update_service = ServiceServer._update_service

    async def late(server, request, caller):
        response = await update_service(server, request, replace(caller, accepts_risk=True))
        warn_or_refuse(server._store, response.warnings, accepted=caller.accepts_risk)
        return response

    patch.setattr(ServiceServer, "_update_service", late)


def refuse_nothing(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(check, "warn_or_refuse", lambda view, texts, **_: list(texts))


PLANTED: dict[Plant, str] = {
    overlook_empty_volumes: "has no files at .* nobody was told",
    overlook_old_copies: "has older files at .* nobody was told",
    overlook_second_copies: "starts a second copy .* nobody was told",
    overlook_split_volumes: "has split .* nobody was told",
    overlook_left_copies: "has left .* nobody was told",
    report_every_change: "a false alarm",
    guard_only_the_own_slot: "two servers run on",
    take_tools_for_servers: "waits, and no server is in its way",
    refuse_after_the_commit: "a refused request has changed the cluster",
    refuse_nothing: "a risky change is not refused",
}


@pytest.mark.parametrize("plant", PLANTED, ids=lambda each: each.__name__)
def test_a_planted_bug_is_found(plant: Plant) -> None:
    assert_detected(plant, "files", PLANTED[plant])


def test_two_servers_on_a_file_server_are_found_without_their_report(monkeypatch: pytest.MonkeyPatch) -> None:
    """Few seeds have them, so the stack is given."""
    _overlook(monkeypatch, RiskKind.SHARED_FILES)
    world, nfs = FilesWorld(1), {"type": "nfs", "device": ":/export"}
    mount = Mount(MountKind.VOLUME, f"{ON_SERVER}pg", "/data", volume_options=nfs)
    spec = with_container(ServiceSpec(labels={NAMESPACE_LABEL: STACK}), image="postgres:1", mounts=(mount,))
    hosts = {f"{STACK}_db": "w0", f"{STACK}_db2": "w1"}
    world.file = {
        name: with_constraints(replace(spec, name=name), f"node.hostname=={host}")
        for name, host in hosts.items()
    }
    world.refuses = False
    with pytest.raises(InvariantViolation, match=r"is a second server on .* nobody was told"):
        world.run()
