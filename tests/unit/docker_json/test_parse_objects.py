"""What clients of Docker's API send for networks, secrets, configs, nodes and logins."""

import base64
import json
from typing import Any

import pytest

from covey import docker_json
from covey.docker_json.nodes import DockerNodeSpec
from covey.docker_json.parse import decode
from covey.docker_json.parse.files import DockerFileSpec, file_spec, updated_file_spec
from covey.docker_json.parse.networks import DockerNetworkCreate, network_spec
from covey.docker_json.parse.registry import DockerAuth, registry_auth
from covey.docker_json.parse.swarm import updated_node_spec
from covey.errors import InvalidArgument
from covey.model.objects import Network, Node, NodeDescription, StoredFile
from covey.model.specs import OAUTH_USER, IpamConfig, NetworkSpec, NodeSpec, RegistryAuth, StoredFileSpec
from covey.model.states import Availability, FileKind, NodeRole
from covey.validation.networks import check_network


def network(**fields: Any) -> NetworkSpec:
    return network_spec(decode(json.dumps({"Name": "front", **fields}).encode(), DockerNetworkCreate))


def test_networks() -> None:
    assert network() == network(Driver="overlay", Scope="swarm", IPAM=None) == NetworkSpec("front")
    subnet = {
        "Subnet": "10.8.0.0/24",
        "IPRange": None,
        "Gateway": "10.8.0.5",
        "AuxiliaryAddresses": {"r": "10.8.0.9"},
    }
    made = network(
        driver="macvlan", labels={"A": "b"}, ipam={"driver": "default", "config": [subnet]}, enableipv6=True
    )
    assert made == NetworkSpec(
        "front",
        {"A": "b"},
        "macvlan",
        ipam=(IpamConfig("10.8.0.0/24", gateway="10.8.0.5", reserved={"r": "10.8.0.9"}),),
        ipv6=True,
    )
    settings = network(Driver="bridge", ConfigOnly=True, Options={"parent": "eth1"})
    assert settings == NetworkSpec("front", options={"parent": "eth1"}, config_only=True)
    assert network(Driver="macvlan", ConfigFrom={"Network": "cfg"}).config_from == "cfg"


@pytest.mark.parametrize(
    ("fields", "remedy"),
    [
        ({"Scope": "local"}, "use scope swarm"),
        ({"IPAM": {"Driver": "dhcp"}}, "leave it and its options out"),
    ],
)
def test_networks_that_covey_has_not(fields: dict[str, Any], remedy: str) -> None:
    with pytest.raises(InvalidArgument, match=remedy):
        network(**fields)


def test_a_bridge_is_an_overlay_that_reads_back_what_was_sent() -> None:
    icc = "com.docker.network.bridge.enable_icc"
    sent = {"Driver": "bridge", "Scope": "local", "Options": {icc: "true"}, "Labels": {"a": "b"}}
    spec = network(**sent)
    check_network(spec)
    assert (spec.driver, spec.options) == ("overlay", {})
    shown = docker_json.network(Network("n1", spec=spec, vni=4100))
    assert {name: getattr(shown, name) for name in sent} == sent
    with pytest.raises(InvalidArgument, match=icc):
        check_network(network(Driver="bridge", Options={icc: "false"}))


def test_secrets_and_configs() -> None:
    wanted = decode(b'{"name": "db", "data": "YWJj", "templating": {"name": "golang"}}', DockerFileSpec)
    assert wanted.Data == b"abc"
    assert "abc" not in repr(wanted)
    assert file_spec(FileKind.SECRET, wanted) == StoredFileSpec(FileKind.SECRET, "db", templated=True)
    for fields, problem in (
        ({"Driver": {"Name": "vault"}}, "driver 'vault'"),
        ({"Templating": {"Name": "x"}}, "'x'"),
    ):
        with pytest.raises(InvalidArgument, match=problem):
            file_spec(FileKind.SECRET, decode(json.dumps(fields).encode(), DockerFileSpec))


def test_an_update_of_a_secret_changes_only_labels() -> None:
    current = StoredFile("f1", spec=StoredFileSpec(FileKind.SECRET, "db", {"a": "b"}, templated=True))
    updated = updated_file_spec(current, DockerFileSpec("db", {"c": "d"}))
    assert updated == StoredFileSpec(FileKind.SECRET, "db", {"c": "d"}, templated=True)
    with pytest.raises(
        InvalidArgument, match=r"only updates to Labels are allowed.*covey secret update db FILE"
    ):
        updated_file_spec(current, DockerFileSpec("other"))


def test_nodes() -> None:
    current = Node("n1", spec=NodeSpec({"a": "b"}, drain_deadline_ns=5), description=NodeDescription("w1"))
    wanted = DockerNodeSpec("w1", {}, "manager", "Drain")
    drained = NodeSpec({}, NodeRole.MANAGER, Availability.DRAIN, drain_deadline_ns=5)
    assert updated_node_spec(current, wanted) == drained
    for wrong, problem in (
        (DockerNodeSpec(Availability="active"), 'invalid Role: ""; use one of worker, manager'),
        (DockerNodeSpec(Role="worker", Availability="x"), 'invalid Availability: "x"'),
        (DockerNodeSpec("db1", {}, "worker", "active"), "'db1'.*has the name of its host, 'w1'"),
    ):
        with pytest.raises(InvalidArgument, match=problem):
            updated_node_spec(current, wrong)


def header(**fields: str) -> str:
    return base64.urlsafe_b64encode(json.dumps(fields).encode()).decode()


def test_logins() -> None:
    assert registry_auth("") is registry_auth(header()) is None
    assert registry_auth(header(username="u", password="?>~")) == RegistryAuth("u", "?>~")
    assert registry_auth(header(username="u", password="p").rstrip("=")) == RegistryAuth("u", "p")
    assert registry_auth(header(identitytoken="t")) == RegistryAuth(OAUTH_USER, "t")
    for broken in ("secret!", base64.b64encode(b"secret").decode(), "\u00e9", "zzz", "bnVsbA=="):
        assert registry_auth(broken) is None, "as with Docker, the request goes on without a login"


@pytest.mark.parametrize(
    ("address", "registry"),
    [
        ("", "docker.io"),
        ("https://index.docker.io/v1/", "docker.io"),
        ("quay.io/team", "quay.io"),
        ("https://127.0.0.1:5000/v2/", "127.0.0.1:5000"),
    ],
)
def test_registries_of_logins(address: str, registry: str) -> None:
    assert DockerAuth(ServerAddress=address).registry == registry


@pytest.mark.parametrize("address", ["--authfile=/etc/shadow", "web", "a b", "http:///", "x.example:port"])
def test_server_addresses_that_are_no_registries(address: str) -> None:
    with pytest.raises(InvalidArgument, match="is not a registry"):
        assert not DockerAuth(ServerAddress=address).registry
