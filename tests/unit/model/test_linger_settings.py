"""For how long the tasks of a service linger: by its labels, and by the option through each door."""

from typing import Any

import pytest
from msgspec.structs import replace

from cli.commands.service.create_update import update
from cli.compose import convert
from cli.compose.write import write_stack
from cli.options import given_options
from cli.spec.apply_options import update_spec
from covey.docker_json.parse.services import new_service, updated_service
from covey.docker_json.services import DockerEndpointSpec, DockerPort, service_spec
from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec, EndpointSpec, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import EndpointMode, ServiceModeKind
from covey.model.updates.lingering import Linger, linger_of
from covey.model.updates.task_changes import needs_new_tasks
from tests.support.stacks.stack_files import load, problems, reader

WEB = ServiceSpec(name="web", task=TaskSpec(container=ContainerSpec(image="web:1")))
SECOND_NS = 10**9
ROUTE = {"traefik.http.routers.web.rule": "Host(`example.com`)"}
TRAEFIK, CADDY = Linger(20 * SECOND_NS, "Traefik"), Linger(35 * SECOND_NS, "caddy-docker-proxy")


def updated(spec: ServiceSpec, *words: str) -> ServiceSpec:
    return update_spec(spec, given_options(update.make_context("update", [*words, "web"]).params))


def by_docker(spec: ServiceSpec, **fields: Any) -> ServiceSpec:
    return updated_service(spec, replace(service_spec(spec), **fields), {})


def stack_file(keys: str) -> str:
    return f"services: {{web: {{image: web, {keys}}}}}"


@pytest.mark.parametrize(
    ("labels", "linger"),
    [
        ({}, Linger()),
        ({"traefik": "x", "my.traefik.enable": "true", "caddyfile": "{{upstreams}}"}, Linger()),
        (ROUTE, TRAEFIK),
        ({"Traefik.Enable": "True"}, TRAEFIK),
        (ROUTE | {"traefik.enable": "False"}, Linger()),
        (ROUTE | {"traefik.swarm.lbswarm": "true"}, Linger()),
        (ROUTE | {"traefik.docker.LBSwarm": "1"}, Linger()),
        (ROUTE | {"traefik.swarm.lbswarm": "false"}, TRAEFIK),
        ({"caddy": "example.com", "caddy.reverse_proxy": "{{upstreams 80}}"}, CADDY),
        (ROUTE | {"caddy_1.reverse_proxy": "{{upstreams}}"}, CADDY),
        ({"caddy": "example.com", "caddy.reverse_proxy": "web:80"}, Linger()),
    ],
)
def test_labels_of_proxies_decide(labels: dict[str, str], linger: Linger) -> None:
    assert linger_of(replace(WEB, labels=labels)) == linger


def test_lbswarm_needs_a_virtual_address_and_jobs_never_linger() -> None:
    labels = ROUTE | {"traefik.swarm.lbswarm": "true"}
    assert linger_of(replace(WEB, labels=labels, endpoint=EndpointSpec(EndpointMode.DNSRR))) == TRAEFIK
    assert linger_of(replace(WEB, labels=ROUTE, mode=ServiceMode(ServiceModeKind.GLOBAL_JOB))) == Linger()


@pytest.mark.parametrize(("text", "ns"), {"1m": 60 * SECOND_NS, "0s": 0, "auto": None}.items())
def test_every_door_sets_the_option(text: str, ns: int | None) -> None:
    before, labels = updated(WEB, "--linger", "7s"), {"covey.linger": text}
    specs = [
        updated(before, "--linger", text),
        updated(before, "--label-add", f"covey.linger={text}"),
        by_docker(before, Labels=labels),
        new_service(replace(service_spec(WEB), Labels=labels), {}),
    ]
    assert not needs_new_tasks(before, specs[0])
    for keys in (f"x-linger: {text}", f"deploy: {{labels: [covey.linger={text}]}}"):
        specs += convert(load(write_stack(load(stack_file(keys)).stack)), "shop", reader({})).services
    assert [spec.endpoint.linger_ns for spec in specs] == [ns] * 6
    assert linger_of(replace(specs[0], labels=ROUTE)) == (TRAEFIK if ns is None else Linger(ns))


@pytest.mark.parametrize(
    "endpoint", [None, DockerEndpointSpec("dnsrr"), DockerEndpointSpec(Ports=(DockerPort(TargetPort=80),))]
)
def test_other_updates_by_dockers_api_keep_it(endpoint: DockerEndpointSpec | None) -> None:
    after = by_docker(updated(WEB, "--linger", "7s"), EndpointSpec=endpoint, Labels={"a": "b"})
    assert after.endpoint.linger_ns == 7 * SECOND_NS


def test_it_goes_with_its_label_and_the_flag_takes_the_label_away() -> None:
    labelled = updated(WEB, "--label-add", "covey.linger=1m")
    assert by_docker(labelled, Labels={}) == updated(labelled, "--label-rm", "covey.linger") == WEB
    assert updated(labelled, "--linger", "7s") == updated(WEB, "--linger", "7s")


@pytest.mark.parametrize("text", ["-5s", "5", "", "forever", "61m"])
def test_a_wrong_time_is_refused_with_the_remedy(text: str) -> None:
    remedy = "write a duration from 0s to 1h, or auto"
    with pytest.raises(InvalidArgument, match=f"label covey.linger: '{text}' is .*: {remedy}"):
        by_docker(WEB, Labels={"covey.linger": text})
    for keys in (f"x-linger: '{text}'", f"deploy: {{labels: {{covey.linger: '{text}'}}}}"):
        (problem,) = problems(stack_file(keys))
        assert remedy in problem


def test_key_and_label_of_a_stack_file_must_agree() -> None:
    (problem,) = problems(stack_file("x-linger: 5s, deploy: {labels: [covey.linger=1m]}"))
    assert "x-linger says 5s, not 1m" in problem
