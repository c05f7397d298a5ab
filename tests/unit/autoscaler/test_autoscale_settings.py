"""How people write autoscaling, and what is refused."""

import pytest
from msgspec.structs import replace

from cli.spec.apply_options import update_spec
from covey.derived.waits import service_wait_ns
from covey.docker_json.parse.services import updated_service
from covey.docker_json.services import DockerMode, service_spec
from covey.errors import InvalidArgument
from covey.model.difference import FieldChange, changes
from covey.model.services.autoscaling import autoscale_text, with_kept_replicas, with_replicas
from covey.model.services.replicas import scale_spec
from covey.model.specs import (
    Autoscale,
    ContainerSpec,
    DataWait,
    Mount,
    NetworkAttachmentSpec,
    ResourceRequirements,
    Resources,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import MountKind, ServiceModeKind
from covey.parse.autoscale import autoscale
from covey.validation.validate import check_service, doubts_about
from manager.control.services.notes import autoscale_note
from manager.store.tables import Tables

WEB = ServiceSpec("web", task=TaskSpec(ContainerSpec(image="web:1")))
SCALED = replace(WEB, autoscale=Autoscale(max_replicas=5, connections=10))


@pytest.mark.parametrize(
    "text", ["min=2,max=10,cpu=70%", "min=1,max=3,cpu=0.5,memory=80%,connections=100,window=0s,warmup=1m"]
)
def test_settings_read_back_as_they_were_written(text: str) -> None:
    assert autoscale_text(autoscale(text)) == text
    assert autoscale(text.replace(",", " , ").replace("max=", "MAX = ")) == autoscale(text)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "has no maximum; write it like"),
        ("10", "'10' is not KEY=VALUE with min, max"),
        ("max=3,max=4", "has max twice"),
        ("max=-1", "max: '-1' is not a whole number"),
        ("max=3,cpu=0%", "the target for cpu is 0"),
        ("max=3,cpu=500m", "not a number of CPUs"),
        ("max=3,connections=5%", "not a whole number"),
        ("max=3,cpu=1,window=5", "not a duration"),
        ("max=3", "has no target; add cpu=70%"),
        ("min=5,max=3,cpu=1", "minimum above its maximum; lower min to 3, or raise max to 5"),
        ("min=0,max=3,cpu=1", "autoscale min: 0 is out of range"),
        ("max=3,cpu=70%", "neither reserve any nor have a limit; set --reserve-cpu"),
        ("max=3,memory=70%", "set --reserve-memory"),
    ],
)
def test_bad_settings_are_refused_with_the_remedy(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        check_service(replace(WEB, autoscale=autoscale(text)))


@pytest.mark.parametrize("kind", [kind for kind in ServiceModeKind if kind is not ServiceModeKind.REPLICATED])
def test_only_replicated_services_scale_themselves(kind: ServiceModeKind) -> None:
    with pytest.raises(InvalidArgument, match="use mode replicated"):
        check_service(replace(SCALED, mode=ServiceMode(kind)))


def test_connections_are_not_counted_on_the_network_of_the_host() -> None:
    with pytest.raises(InvalidArgument, match="use cpu or memory"):
        check_service(replace(SCALED, task=replace(WEB.task, networks=(NetworkAttachmentSpec("host"),))))


def test_the_note_names_the_bounds_the_target_and_the_window() -> None:
    assert autoscale_note(SCALED) == (
        "it autoscales between 1 and 5 replicas, with a target of 10 connections per task; it "
        "scales down after 5m of lower load"
    )


def test_scaling_by_hand_is_refused_but_for_zero() -> None:
    with pytest.raises(InvalidArgument, match=r"web autoscales .* `--autoscale none`"):
        scale_spec(SCALED, 3)
    assert scale_spec(scale_spec(SCALED, 0), 3).mode.replicas == 3
    assert update_spec(SCALED, {"autoscale": "none", "replicas": 3}) == with_replicas(WEB, 3)


def test_docker_clients_keep_the_setting_and_set_it_by_a_label() -> None:
    assert (
        updated_service(SCALED, replace(service_spec(SCALED), Labels={"a": "b"}), {}).autoscale
        == SCALED.autoscale
    )
    labelled = updated_service(
        WEB, replace(service_spec(WEB), Labels={"covey.autoscale": "max=5,connections=10"}), {}
    )
    assert labelled.autoscale == SCALED.autoscale
    assert updated_service(labelled, service_spec(WEB), {}) == WEB


def test_differences_have_the_settings_and_not_what_the_autoscaler_did() -> None:
    assert changes(WEB, with_replicas(SCALED, 4)) == [
        FieldChange("autoscale", "", "min=1,max=5,connections=10")
    ]
    assert changes(SCALED, with_replicas(SCALED, 0)) == [FieldChange("replicas", "1", "0")]


@pytest.mark.parametrize(
    ("present", "asked", "kept"), [(4, 1, 4), (4, 5, 5), (9, 1, 5), (0, 2, 2), (4, 0, 0)]
)
def test_turning_it_on_takes_no_task_away_within_the_bounds(present: int, asked: int, kept: int) -> None:
    assert with_kept_replicas(with_replicas(SCALED, asked), with_replicas(WEB, present)).mode.replicas == kept


@pytest.mark.parametrize("current", [with_replicas(WEB, 4), with_replicas(SCALED, 0)])
def test_a_docker_client_that_names_no_number_keeps_the_present_one(current: ServiceSpec) -> None:
    sent = replace(service_spec(WEB), Mode=DockerMode(), Labels={"covey.autoscale": "max=5,connections=10"})
    assert updated_service(current, sent, {}).mode == current.mode


_LIMITS = Resources(nano_cpus=10**9, memory_bytes=512 * 2**20)


@pytest.mark.parametrize(
    ("target", "limits", "said"),
    [
        ("cpu=70", _LIMITS, "never triggers a scale-up; for a percentage, write cpu=70%"),
        ("cpu=60", Resources(), "is 60 CPUs for each task; for a percentage, write cpu=60%"),
        ("memory=80", Resources(), "stays at its maximum; for a percentage, write memory=80%"),
        ("memory=1g", _LIMITS, "more than its limit of 512 MiB"),
        ("cpu=70%,memory=80%", _LIMITS, ""),
        ("cpu=2,memory=256m", Resources(), ""),
    ],
)
def test_a_forgotten_percent_sign_is_taken_with_a_warning(target: str, limits: Resources, said: str) -> None:
    task = replace(WEB.task, resources=ResourceRequirements(limits=limits))
    spec = replace(WEB, task=task, autoscale=autoscale(f"max=4,{target}"))
    check_service(spec)
    assert [said in doubt for _, doubt in doubts_about(spec)] == [True] * bool(said)


def test_what_replicas_do_to_a_volume_is_left_to_the_managers_who_know_its_copies() -> None:
    mount = Mount(kind=MountKind.VOLUME, source="d", target="/d")
    assert not doubts_about(replace(SCALED, task=TaskSpec(ContainerSpec(image="web:1", mounts=(mount,)))))


def test_the_data_wait_goes_by_the_minimum() -> None:
    separate = replace(SCALED.task, placement=replace(SCALED.task.placement, volume_sharing="separate"))
    cluster, grown = Tables(), with_replicas(replace(SCALED, task=separate), 3)
    assert service_wait_ns(cluster, grown) == DataWait().single_ns
    several = replace(grown, autoscale=autoscale("min=2,max=5,connections=10"))
    assert service_wait_ns(cluster, several) == DataWait().others_ns
