"""The data wait of a service and of the cluster, through each door: flags, stack files and Docker's API."""

from typing import Any

import pytest
from msgspec.structs import replace

from cli.commands.service.create_update import update
from cli.compose import convert
from cli.compose.write import write_stack
from cli.options import given_options
from cli.show.pretty import pretty
from cli.spec.apply_options import update_spec
from covey.docker_json.parse.services import new_service, updated_service
from covey.docker_json.parse.swarm import cluster_spec
from covey.docker_json.services import service_spec
from covey.docker_json.swarm import DockerSwarmSpec
from covey.errors import InvalidArgument
from covey.model.difference import FieldChange, changes
from covey.model.specs import FOREVER_NS, ClusterSpec, ContainerSpec, DataWait, ServiceSpec, TaskSpec
from covey.parse.data_wait import cluster_wait, service_wait_ns
from tests.support.stacks.stack_files import load, problems, reader, refusals

DB = ServiceSpec(name="db", task=TaskSpec(container=ContainerSpec(image="db:1")))
MINUTE_NS = 60 * 10**9
WAITS = {"forever": FOREVER_NS, "1m": MINUTE_NS, "0s": 0, "default": None}


def updated(spec: ServiceSpec, *words: str) -> ServiceSpec:
    options = update.make_context("update", [*words, "db"]).params
    return update_spec(spec, given_options(options))


def wait_of(spec: ServiceSpec) -> int | None:
    return spec.task.placement.data_wait_ns


def by_docker(spec: ServiceSpec, **fields: Any) -> ServiceSpec:
    return updated_service(spec, replace(service_spec(spec), **fields), {})


def stack_file(keys: str) -> str:
    return f"services: {{db: {{image: db, {keys}}}}}"


@pytest.mark.parametrize(("text", "wait_ns"), WAITS.items())
def test_every_door_sets_the_wait(text: str, wait_ns: int | None) -> None:
    before, labels = updated(DB, "--data-wait", "7s"), {"covey.data-wait": text}
    assert wait_of(updated(before, "--data-wait", text)) == wait_ns
    assert wait_of(updated(before, "--label-add", f"covey.data-wait={text}")) == wait_ns
    assert wait_of(by_docker(before, Labels=labels)) == wait_ns
    assert wait_of(new_service(replace(service_spec(DB), Labels=labels), {})) == wait_ns
    for keys in (f"x-data-wait: {text}", f"deploy: {{labels: [covey.data-wait={text}]}}"):
        printed = write_stack(load(stack_file(keys)).stack)
        assert wait_of(convert(load(printed), "shop", reader({})).services[0]) == wait_ns


def test_other_updates_keep_the_wait() -> None:
    before = updated(DB, "--data-wait", "forever")
    assert (
        wait_of(updated(before, "--label-add", "a=b", "--constraint-add", "node.role==worker")) == FOREVER_NS
    )
    template = service_spec(updated(DB, "--constraint-add", "node.role==worker")).TaskTemplate
    after = by_docker(before, TaskTemplate=template, Labels={"a": "b"})
    assert (wait_of(after), len(after.task.placement.constraints)) == (FOREVER_NS, 1)


def test_the_wait_goes_with_its_label_and_the_flag_takes_the_label_away() -> None:
    labelled = updated(DB, "--label-add", "covey.data-wait=1m")
    assert by_docker(labelled, Labels={}) == updated(labelled, "--label-rm", "covey.data-wait") == DB
    by_hand = updated(labelled, "--data-wait", "forever")
    assert by_hand.labels == {}
    assert by_docker(by_hand, Labels=labelled.labels) == labelled


@pytest.mark.parametrize("text", ["-5s", "5", "", "never", "9999999h"])
def test_a_wrong_wait_is_refused_with_the_remedy(text: str) -> None:
    remedy = "write a duration such as 0s, 30s or 5m, or forever"
    for parse in (service_wait_ns, cluster_wait, lambda _: by_docker(DB, Labels={"covey.data-wait": text})):
        with pytest.raises(InvalidArgument, match=f"'{text}' is .*: {remedy}"):
            parse(text)
    for keys in (f"x-data-wait: '{text}'", f"deploy: {{labels: {{covey.data-wait: '{text}'}}}}"):
        (problem,) = problems(stack_file(keys))
        assert "data-wait" in problem
        assert remedy in problem


def test_key_and_label_of_a_stack_file_must_agree() -> None:
    assert not problems(stack_file("x-data-wait: 60s, deploy: {labels: [covey.data-wait=1m]}"))
    (problem,) = problems(stack_file("x-data-wait: 5s, deploy: {labels: [covey.data-wait=1m]}"))
    assert "x-data-wait says 5s, not 1m" in problem


@pytest.mark.parametrize(
    "keys",
    ["deploy: {x-data-wait: 1m}", "deploy: {placement: {x-data-wait: 1m}}", "labels: [covey.data-wait=1m]"],
)
def test_a_wait_in_the_wrong_place_is_refused(keys: str) -> None:
    (refusal,) = refusals(load(stack_file(keys)))
    assert "this has no effect" in refusal


def test_people_read_forever() -> None:
    after = updated(DB, "--data-wait", "forever")
    assert changes(updated(DB, "--data-wait", "0"), after) == [FieldChange("data-wait", "0s", "forever")]
    assert "Data wait: forever" in pretty(after)


def test_the_setting_of_the_cluster_survives_dockers_updates() -> None:
    assert cluster_wait("auto") == DataWait()
    present = ClusterSpec(data_wait=cluster_wait("1m"))
    assert cluster_spec(DockerSwarmSpec(), present).data_wait == DataWait(MINUTE_NS, MINUTE_NS)
