"""A few seeds of the profile "files", and planted bugs that its checks must find."""

import pytest
from msgspec.structs import replace

from agent.tasks import volume_exclusion
from covey.derived import waits
from covey.derived.wanted_volumes import WantedVolumes
from covey.errors import FailedPrecondition
from covey.model import volume_marks
from covey.model.risks import Risk, RiskKind
from covey.model.specs import Mount, ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import MountKind, VolumeFault, VolumeState
from manager.control.services.service_server import ServiceServer
from manager.data_check import check
from manager.volumes import records
from tests.sim.__main__ import run_seeds
from tests.sim.checkers import InvariantViolation
from tests.sim.files.commands import COMMANDS
from tests.sim.files.stack import ON_SERVER, STACK
from tests.sim.files.world import FilesWorld
from tests.sim.operations.stack import with_constraints, with_container
from tests.sim.planted import Plant, assert_detected


def test_each_task_runs_with_its_own_files_or_waits() -> None:
    assert run_seeds(1, 12, "files") == []


@pytest.mark.parametrize(
    "seed",
    [
        1492092,
        1492140,
        1492373,
        1492460,
        1493001,
        1493173,
        1493282,
        1493392,
        1494001,
        1494066,
        1494250,
        1496059,
        1496584,
        1496622,
        1496741,
        1496818,
        1497257,
        1498102,
        1498437,
    ],
)
def test_a_seed_that_once_failed(seed: int) -> None:
    assert run_seeds(seed, 1, "files") == []


def test_a_seed_gives_the_same_run_again() -> None:
    runs = [FilesWorld(3) for _ in range(2)]
    for world in runs:
        world.run()
    assert runs[0].safety.applied == runs[1].safety.applied


@pytest.mark.campaign
def test_each_command_and_each_choice_happens_in_some_run() -> None:
    choices = ("start --empty", "a limited wait", "volume use", "an accepted risk", "an empty start in place")
    events = ("a refusal", "a move", "a restore", "an old disk")
    missing = {*COMMANDS, *choices, *events, "START_NODE", "ACTIVATE_NODE", "MOVE", "USE", "START_EMPTY"}
    for seed in range(1, 401):
        world = FilesWorld(seed)
        world.run()
        if not (missing := missing - world.done - set(+world.seen)):
            return
    pytest.fail(f"these never happened: {missing}")


def _overlook(patch: pytest.MonkeyPatch, kind: RiskKind) -> None:
    find_risks = check.find_risks
    patch.setattr(
        check, "find_risks", lambda *given: [each for each in find_risks(*given) if each.kind is not kind]
    )


def overlook_other_files(patch: pytest.MonkeyPatch) -> None:
    _overlook(patch, RiskKind.OTHER_FILES)


def overlook_constraints(patch: pytest.MonkeyPatch) -> None:
    _overlook(patch, RiskKind.OFF_HOME)


def overlook_other_scopes(patch: pytest.MonkeyPatch) -> None:
    _overlook(patch, RiskKind.OTHER_SCOPE)


def report_every_change(patch: pytest.MonkeyPatch) -> None:
    """Each change of a service is said to cost it its files."""
    patch.setattr(
        check.placement,
        "other_scope",
        lambda change: [Risk(RiskKind.OTHER_FILES, change.name, "/data", "", "it may lose its files")],
    )


def split_replicas(patch: pytest.MonkeyPatch) -> None:
    """Each replica gets a volume of its own."""
    patch.setattr(WantedVolumes, "has_own_volumes", True)


def limit_all_waits(patch: pytest.MonkeyPatch) -> None:
    """A wait ends although nobody has limited it."""
    patch.setattr(waits, "service_wait_ns", lambda view, spec: 10**9)


def free_written_folders(patch: pytest.MonkeyPatch) -> None:
    """No folder holds its task."""
    patch.setattr("covey.derived.wanted_volumes.data_folders", lambda spec: ())


def keep_old_copies(patch: pytest.MonkeyPatch) -> None:
    """The directory that a move leaves is found again, as a volume like any other."""
    patch.setattr(records, "leave", lambda draft, volume, *_, **__: volume)
    find = records.find
    patch.setattr(records, "find", lambda draft, each: find(draft, replace(each, state=VolumeState.READY)))


def trust_old_disks(patch: pytest.MonkeyPatch) -> None:
    """Stamps are not compared."""
    fault_of = volume_marks.fault_of

    def without_stamps(*arguments) -> VolumeFault:
        return VolumeFault.NONE if (fault := fault_of(*arguments)) is VolumeFault.GONE_BACK else fault

    for module in ("covey.model.volume_marks", "agent.volumes.told_volumes", "manager.volumes.reports"):
        patch.setattr(f"{module}.fault_of", without_stamps)


def keep_tasks_on_busy_volumes(patch: pytest.MonkeyPatch) -> None:
    """No task is stopped for having the wrong volume."""
    patch.setattr("manager.orchestrator.data_wait._why_wrong", lambda *_: "")


def advise_nothing(patch: pytest.MonkeyPatch) -> None:
    """No waiting task advises an empty start."""
    patch.setattr(waits, "empty_advice", lambda *_: [])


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
        if not caller.accepts_risk and response.warnings:
            raise FailedPrecondition("\n".join(response.warnings))
        return response

    patch.setattr(ServiceServer, "_update_service", late)


def refuse_nothing(patch: pytest.MonkeyPatch) -> None:
    judge = check.judge
    patch.setattr(check, "judge", lambda draft, **options: judge(draft, **options | {"accepted": True}))


PLANTED: dict[Plant, str] = {
    overlook_other_files: "leaves .* and that was not refused",
    overlook_constraints: "is kept off .* and that was not refused",
    overlook_other_scopes: "changes the scope .* and that was not refused",
    report_every_change: "an ordinary change has a risk",
    split_replicas: "starts on no files",
    limit_all_waits: "starts on no files",
    free_written_folders: "starts on no files at .*: /",
    keep_old_copies: "starts on old files",
    trust_old_disks: "starts on (old|no) files",
    keep_tasks_on_busy_volumes: r"\(5\)",
    advise_nothing: "no advice ends the wait",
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
    _overlook(monkeypatch, RiskKind.SECOND_SERVER)
    world, nfs = FilesWorld(1), {"type": "nfs", "device": ":/export"}
    mount = Mount(MountKind.VOLUME, f"{ON_SERVER}pg", "/data", volume_options=nfs)
    spec = with_container(ServiceSpec(labels={NAMESPACE_LABEL: STACK}), image="postgres:1", mounts=(mount,))
    hosts = {f"{STACK}_db": "w0", f"{STACK}_db2": "w1"}
    world.file = {
        name: with_constraints(replace(spec, name=name), f"node.hostname=={host}")
        for name, host in hosts.items()
    }
    world.refuses = False
    with pytest.raises(InvariantViolation, match="is a second server on"):
        world.run()
