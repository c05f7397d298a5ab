"""Short inputs that stand for very much are refused at once, and pass just below their limits."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import click
import pytest
from click.testing import CliRunner
from msgspec.structs import replace

from agent.runtime.runtime import Container
from cli.service_options import PORT
from cli.spec.apply_options import create_spec, missing_removals, update_spec
from covey import limits
from covey.builds.builder_process import Build
from covey.builds.contexts import ignore_rules
from covey.builds.dockerfile import expand_text, parse
from covey.client import volume_removal
from covey.client.chosen_nodes import ChosenNodes
from covey.client.volume_copies import VolumeCopies
from covey.client.volumes import NodeAnswers
from covey.docker_json.parse import decode
from covey.docker_json.parse.one_offs import DockerContainerCreate, one_off_spec
from covey.errors import InvalidArgument, ResourceExhausted
from covey.model.objects import Node
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    Mount,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import MountKind, PublishMode
from covey.parse.exposed_ports import single_ports
from covey.parse.ports import publish
from covey.parse.security import security_option
from covey.v1.control_pb2 import DeployStackRequest
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.v1.volumes_pb2 import Removed, Volume, VolumeList
from covey.validation import trials
from covey.validation.validate import check_service
from covey.wire.channel import Channel
from covey.wire.control_service import ControlService
from covey.wording.tasks import ports_text
from gateway.docker_api.local.image_config import with_changes
from tests.support.data.node_volumes import agent_volumes
from tests.support.runs.caps import capped
from tests.support.stacks.stack_files import load, problems, refusals, specs, web


@pytest.fixture(autouse=True)
def cap() -> Iterator[None]:
    with capped():
        yield


@pytest.mark.parametrize("ranges", ["1-65535:1-65535", "10001-25000:80, 30001-35001:80"])
def test_too_many_ports_in_a_stack_file(ranges: str) -> None:
    (problem,) = problems(web(f"ports: [{ranges}]"))
    assert "published ports are more than the maximum of 20000; publish fewer" in problem


def test_ports_that_do_not_fit_into_a_spec_are_named() -> None:
    (refusal,) = refusals(load(web("ports: [10001-30000:10001-30000]")))
    assert "services.web.ports: 20000 ports are too many for one service" in refusal


def test_long_ranges_of_two_files_are_merged() -> None:
    files = (web(f"ports: [10000-20000:{target}/udp]") for target in ("80", "10000-20000"))
    ports = specs(load(*files)).services[1].endpoint.ports
    assert [port.target_port for port in ports] == list(range(10_000, 20_001))


@pytest.mark.parametrize(("more", "code"), [(0, 0), (2_000, 2)])
def test_the_ports_of_all_flags_count_together(more: int, code: int) -> None:
    command = click.Command("create", params=[click.Option(["-p"], type=PORT, multiple=True)])
    result = CliRunner().invoke(command, ["-p", "1-10000:80"] * (2 + more))
    assert result.exit_code == code
    assert ("30000 published ports are more" in result.output) == bool(more)


def test_the_bindings_of_a_container_count_together() -> None:
    def ports(count: int) -> int:
        bindings = ",".join(['{"HostPort": "1-10000"}'] * count)
        body = f'{{"Image": "a", "HostConfig": {{"PortBindings": {{"80/tcp": [{bindings}]}}}}}}'
        return len(one_off_spec(decode(body.encode(), DockerContainerCreate), "a", []).endpoint.ports)

    assert ports(2) == limits.service_ports_max
    with pytest.raises(InvalidArgument, match="30000 published ports"):
        ports(5_000)


def test_exposed_ranges_cost_no_more_than_all_ports() -> None:
    invented = [f"1-65535/{'a' * n}" for n in range(1, 500)]
    assert len(single_ports([*invented, *(f"{n}-65535" for n in range(1, 5_000))])) == 65_535
    assert len(with_changes({}, ["EXPOSE 1-65535"] * 5_000)["ExposedPorts"]) == 65_535


def test_merged_maps_are_counted_as_they_are_made() -> None:
    base = ", ".join(f"k{n}: a" for n in range(5_000))
    (problem,) = problems(f"x-a: &a {{{base}}}\nx-b: [{'{<<: *a}, ' * 50_000}]")
    assert "more than 1000000 values" in problem


def test_a_long_key() -> None:
    def with_key(length: int) -> list[str]:
        return problems(web(f"environment: {{? {'A' * length} : a}}"))

    assert not with_key(limits.stack_key_chars_max)
    assert "this key has more than 4096 characters" in with_key(limits.stack_key_chars_max + 1)[0]


def test_variables_of_a_dockerfile_that_double() -> None:
    assert len(parse("ARG A=x\n" + "ARG A=$A$A\n" * 21).global_arguments({})["A"]) == 2**21
    refused = r"with \$A, the variables of the build have more than"
    with pytest.raises(InvalidArgument, match=refused):
        parse("ARG A=x\n" + "ARG A=$A$A\n" * 40).global_arguments({})
    with pytest.raises(InvalidArgument, match=refused):
        with_changes({"Env": ["A=" + "x" * 10**6]}, [f"ENV B{n}=y$A" for n in range(5_000)])
    with pytest.raises(InvalidArgument, match=refused):
        expand_text("$A" * 5_000, {"A": "x" * 10**6})


def test_templates_that_repeat_a_label() -> None:
    def check(times: int) -> None:
        container = ContainerSpec(image="a", env=("A=" + "{{.Service.Labels.a}}" * times,))
        check_service(ServiceSpec(name="a", labels={"a": "x" * 4_000}, task=TaskSpec(container=container)))

    check(limits.filled_spec_chars_max // 4_000)
    with pytest.raises(InvalidArgument, match="templates fill 80000000 characters"):
        check(20_000)


def test_huge_files_are_not_read_to_their_end(tmp_path: Path) -> None:
    def resize(size: int) -> None:
        for name in ("Dockerfile", ".dockerignore"):
            with (tmp_path / name).open("ab") as file:
                file.truncate(size)

    (tmp_path / "Dockerfile").write_bytes(b"#" * limits.build_file_bytes_max)
    assert len(Build(context=str(tmp_path)).read_dockerfile()) == limits.build_file_bytes_max
    resize(2**32)
    with pytest.raises(InvalidArgument, match="Dockerfile is larger than"):
        Build(context=str(tmp_path)).read_dockerfile()
    with pytest.raises(InvalidArgument, match="dockerignore is larger than"):
        ignore_rules(str(tmp_path))
    with pytest.raises(InvalidArgument, match="Dockerfile is larger than"):
        security_option(f"seccomp={tmp_path}/Dockerfile")


def test_long_ranges_are_removed_and_added_by_flags() -> None:
    spec = create_spec({"image": "a", "publish": publish("10001-20000:80")})
    given = {"publish_rm": publish("15001-25000:80"), "publish_add": publish("30001-35000:80")}
    notes = list(missing_removals(spec, given))
    assert len(notes) == 5_000
    assert notes[0].endswith(" and more")
    assert update_spec(spec, given).endpoint.ports == publish("10001-15000:80") + given["publish_add"]


def test_a_request_that_no_server_takes_is_not_sent() -> None:
    connection, request = Mock(), DeployStackRequest(name="x" * limits.request_bytes_max)
    with pytest.raises(InvalidArgument, match="the maximum is 16777216; send less"):
        asyncio.run(Channel("m1", connection).call(ControlService.deploy_stack, request))
    assert not connection.mock_calls


def test_a_volume_is_removed_from_a_node_that_has_too_much_to_list(monkeypatch: pytest.MonkeyPatch) -> None:
    node, stored = Node(id="n1"), Mock(all=lambda kind: (), find=lambda *_: ())

    async def copies(_: ChosenNodes, name: str = "") -> VolumeCopies:
        one = NodeAnswers([(node, NodeCallResponse(volumes=VolumeList(volumes=[Volume(name=name)])))], [])
        return VolumeCopies(
            one if name else NodeAnswers([], [(node, ResourceExhausted("too much"))]), stored, {}
        )

    removed = NodeAnswers([(node, NodeCallResponse(removed=Removed(names=["data"])))], [])
    monkeypatch.setattr(ChosenNodes, "copies", copies)
    monkeypatch.setattr(volume_removal, "ask_nodes", AsyncMock(return_value=removed))
    cluster = Mock(nodes=AsyncMock(return_value=[node]))
    outcome = asyncio.run(volume_removal.remove_volumes(cluster, ["data"]))
    assert [each.name for each in outcome.removed] == ["data"]


def test_replicas_and_their_mounts_count_together() -> None:
    def check(replicas: int) -> None:
        mounts = tuple(Mount(MountKind.VOLUME, f"v{n}-{{{{.Task.Slot}}}}", f"/{n}") for n in range(50))
        task = TaskSpec(container=ContainerSpec(image="a", mounts=mounts))
        check_service(ServiceSpec(name="a", mode=ServiceMode(replicas=replicas), task=task))

    check(limits.member_volumes_max // 50)
    with pytest.raises(InvalidArgument, match="volumes of single replicas are more than the maximum"):
        check(limits.member_volumes_max // 50 + 1)


def test_the_labels_of_volumes_that_mounts_create_count_together(tmp_path: Path) -> None:
    most = {f"{n:03}": "x" * (limits.label_length_bytes_max - 3) for n in range(limits.label_count_max)}

    async def story() -> None:
        async with agent_volumes(tmp_path) as volumes:

            async def start(*names: str, labels: dict[str, str] = most) -> None:
                mounts = tuple(Mount(MountKind.VOLUME, each, f"/{each}", labels=labels) for each in names)
                await volumes.use(Container(id="t", layers=(), args=(), mounts=mounts))

            await start("a", "b", "c")
            with pytest.raises(ResourceExhausted, match="with volume d, e, the labels"):
                await start("a", "d", "e")
            await start("f")
            await start("small", labels={"tier": "db"})
            await start("a")
            assert [each.name for each in await volumes.list()] == ["a", "b", "c", "f", "small"]

    asyncio.run(story())


def test_long_ranges_are_shown_as_ranges() -> None:
    both = sorted(
        publish("10000-20000:10000-20000/udp") + publish("10000-10100:80"), key=lambda e: e.published_port
    )
    ports = (*publish("443:443"), *both, *publish("20001:9/udp"), *publish("5000-5010"))
    assert ports_text(ports) == (
        "*:443->443/tcp, *:10000-20000->10000-20000/udp, *:10000-10100->80/tcp, *:20001->9/udp, *:?->5000-5010/tcp"
    )
    assert ports_text(publish("80-81:80-81")) == "*:80->80/tcp, *:81->81/tcp"


def test_the_ports_of_canaries_are_not_compared_in_pairs() -> None:
    stable = create_spec({"image": "a", "publish": publish("10000-29999:80")})
    on_host = (PortConfig(published_port=n, publish_mode=PublishMode.HOST) for n in range(49_998, 29_998, -1))
    candidate = replace(stable, endpoint=EndpointSpec(ports=tuple(on_host)))
    assert "they need port 29999" in trials._taken_port(stable, candidate)
