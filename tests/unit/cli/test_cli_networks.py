"""Tests the options and the output of `covey network`, without a manager."""

import pytest
from msgspec.structs import replace

from cli.app import USAGE, run_command
from cli.commands.network import create
from cli.docker_compat import normalized
from cli.spec.network import network_spec
from covey.client.views import NetworkBackend, NetworkFollower, NetworkService, NetworkTruth
from covey.errors import InvalidArgument
from covey.model.networks import predefined
from covey.model.objects import ClusterVersion, Endpoint, Network, Subnet
from covey.model.specs import IpamConfig, NetworkSpec, PortConfig
from covey.model.states import EndpointState
from covey.wording import networks as show

NET = Network(
    id="n" * 25, spec=NetworkSpec(name="net1"), vni=4096, subnets=(Subnet("10.0.0.0/24", "10.0.0.1"),)
)


def test_gateways_ranges_and_reserved_addresses_belong_to_their_subnet() -> None:
    spec = network_spec(
        "n",
        driver="overlay",
        subnets=("10.1.0.0/16", "10.2.0.0/16"),
        gateways=("10.2.0.9",),
        ip_ranges=("10.1.4.0/24",),
        aux_addresses=(("router", "10.2.0.7"), ("printer", "10.2.0.8")),
    )
    assert spec.ipam == (
        IpamConfig("10.1.0.0/16", "10.1.4.0/24"),
        IpamConfig("10.2.0.0/16", "", "10.2.0.9", {"router": "10.2.0.7", "printer": "10.2.0.8"}),
    )


@pytest.mark.parametrize(
    ("flags", "says"),
    [
        (
            {"aux_addresses": (("a", "10.9.0.1"),)},
            "--aux-address a=10.9.0.1: it is not in any of the subnets",
        ),
        ({"gateways": ("10.1.0.1", "10.1.0.2")}, "--gateway 10.1.0.2: 10.1.0.0/16 already has 10.1.0.1"),
        ({"options": (("mtu", "1400"), ("mtu", "1300"))}, "--opt mtu=1300: mtu is given twice"),
    ],
)
def test_conflicting_flags_are_refused(flags: dict[str, tuple[str, ...]], says: str) -> None:
    with pytest.raises(InvalidArgument, match=says):
        network_spec("n", driver="overlay", subnets=("10.1.0.0/16",), **flags)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("words", "says"),
    [
        ("network create --subnet 10.5.0.1/16 n", "did you mean 10.5.0.0/16?"),
        ("network create --aux-address 10.5.0.1 n", "'10.5.0.1' is not NAME=ADDRESS"),
        ("network create --ipam-driver mine n", "the managers assign all addresses"),
        ("network create --scope local n", "'local' is not one of 'swarm', 'cluster'"),
        ("network ls --filter scope=global", "unknown scope 'global'"),
    ],
)
def test_wrong_usage_of_networks_names_the_value(
    words: str, says: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run_command(words.split()) == USAGE
    assert says in capsys.readouterr().err


def test_the_list_shows_why_a_network_is_not_removed_yet() -> None:
    states = [
        show.row(NET, 0, whole=False)[-1],
        show.row(replace(NET, pending_delete=True), 3, whole=False)[-1],
        show.row(replace(NET, pending_delete=True), 0, whole=False)[-1],
        show.row(replace(NET, vni=0, allocation_error="no free /24 is left"), 0, whole=False)[-1],
        show.row(predefined.NETWORKS[1], 0, whole=False)[-1],
    ]
    assert states == ["ready", "removing, waiting for 3 tasks", "removing", '"no free /24 is left"', "ready"]
    assert [show.row(each, 0, whole=False)[3] for each in (NET, *predefined.NETWORKS)] == [
        "swarm",
        *("local",) * 3,
    ]


def test_the_state_of_a_network_as_text() -> None:
    on_m1 = Endpoint(id="e", node_id="m1", addresses=("10.0.0.3",))
    backend = NetworkBackend("t1", "web.1.t1", "m1", "m1", ("10.0.0.3",), EndpointState.ACTIVE)
    web = NetworkService(
        "s",
        "web",
        ("shop",),
        virtual_ips=("10.0.0.2",),
        ports=(PortConfig(name="http", target_port=80),),
        backends=(backend,),
    )
    truth = NetworkTruth(
        ClusterVersion(1, 9),
        (
            NetworkFollower("m1", "m1", True, ClusterVersion(1, 9), 0, (on_m1,)),
            NetworkFollower("w1", "w1", True, ClusterVersion(1, 7), 2),
            NetworkFollower("w2", "w2", False, ClusterVersion(), -1),
        ),
        (web, NetworkService("d", "idle", virtual_ips=("10.0.0.5",))),
        "waits for 1 task to end",
    )
    assert (
        show.pretty(NET, truth)
        == f"""\
Network net1 ({"n" * 25})

Latest table: version 9

It is being removed: waits for 1 task to end.

NODE   CONNECTED   TABLE   BEHIND      ENDPOINTS
m1     yes         9       nothing     10.0.0.3
w1     yes         7       2 entries   none
w2     no          none    unknown     none

Service web (vip), at 10.0.0.2, aliases shop, named ports _http._tcp (80)
TASK       STATE    NODE   ADDRESS
web.1.t1   active   m1     10.0.0.3

Service idle (vip), at 10.0.0.5
no tasks"""
    )


@pytest.mark.parametrize(
    ("words", "spec"),
    [
        (["--ipv6", "n"], NetworkSpec(name="n", ipv6=True)),
        (["--ipv4=false", "--ipv6=true", "n"], NetworkSpec(name="n", ipv4=False, ipv6=True)),
        (["--no-ipv4", "--ipv6", "n"], NetworkSpec(name="n", ipv4=False, ipv6=True)),
        (["--ipv4", "--ipv6=false", "n"], NetworkSpec(name="n")),
    ],
)
def test_ipv4_and_ipv6_are_chosen_as_in_docker(words: list[str], spec: NetworkSpec) -> None:
    context = create.make_context("create", normalized(create, words))
    assert network_spec(**context.params) == spec


def test_attachable_is_explained() -> None:
    noted = replace(NET, spec=replace(NET.spec, attachable=True))
    assert "Note: attachable has no effect: services and single containers can join" in show.pretty(
        noted, NetworkTruth()
    )
    assert "attachable" not in show.pretty(NET, NetworkTruth())
