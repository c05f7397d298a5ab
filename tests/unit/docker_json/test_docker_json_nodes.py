"""Tests nodes and networks against JSON as Docker writes it."""

import json
from typing import Any

from covey import docker_json
from covey.client.views import ManagerStatus, Reachability
from covey.model.networks import predefined
from covey.model.objects import Endpoint, Meta, Network, Node, NodeDescription, NodeStatus, Subnet
from covey.model.specs import GenericResource, IpamConfig, NetworkSpec, NodeSpec, Platform, Resources
from covey.model.states import Availability, NodeRole, NodeState


def written(value: Any) -> Any:
    return json.loads(docker_json.encode(value))


def test_manager() -> None:
    node = Node(
        id="m1",
        meta=Meta(9),
        spec=NodeSpec({"zone": "a"}, NodeRole.MANAGER, Availability.DRAIN),
        description=NodeDescription(
            "host-1",
            Platform("linux", "amd64"),
            Resources(2_000_000_000, 1024, generic=(GenericResource("ssd", count=3),)),
            "0.1.0",
            {"disk": "ssd"},
        ),
        status=NodeStatus(NodeState.READY, address="10.9.0.1"),
        role=NodeRole.MANAGER,
    )
    status = ManagerStatus("m1", "host-1", "10.9.0.1:2377", True, True, Reachability.REACHABLE)
    found = written(docker_json.node(node, status))
    plugins = found["Description"]["Engine"].pop("Plugins")
    assert {"Type": "Network", "Name": "overlay"} in plugins
    assert found == {
        "ID": "m1",
        "Version": {"Index": 9},
        "CreatedAt": "0001-01-01T00:00:00Z",
        "UpdatedAt": "0001-01-01T00:00:00Z",
        "Spec": {"Labels": {"zone": "a"}, "Role": "manager", "Availability": "drain"},
        "Description": {
            "Hostname": "host-1",
            "Platform": {"Architecture": "x86_64", "OS": "linux"},
            "Resources": {
                "NanoCPUs": 2_000_000_000,
                "MemoryBytes": 1024,
                "GenericResources": [{"DiscreteResourceSpec": {"Kind": "ssd", "Value": 3}}],
            },
            "Engine": {"EngineVersion": "0.1.0", "Labels": {"disk": "ssd"}},
            "TLSInfo": {},
        },
        "Status": {"State": "ready", "Addr": "10.9.0.1"},
        "ManagerStatus": {"Leader": True, "Reachability": "reachable", "Addr": "10.9.0.1:2377"},
    }


def test_a_manager_that_nobody_asked_is_still_one() -> None:
    assert written(docker_json.node(Node(role=NodeRole.MANAGER)))["ManagerStatus"] == {
        "Reachability": "unknown"
    }
    assert "ManagerStatus" not in written(docker_json.node(Node()))


def test_network() -> None:
    spec = NetworkSpec(name="front", attachable=True, options={"encrypted": ""})
    network = Network(
        id="n1", spec=spec, vni=4097, subnets=(Subnet("10.0.1.0/24", "10.0.1.1", "", {"r": "10.0.1.9"}),)
    )
    assert written(docker_json.network(network)) == {
        "Name": "front",
        "Id": "n1",
        "Created": "0001-01-01T00:00:00Z",
        "Scope": "swarm",
        "Driver": "overlay",
        "EnableIPv4": True,
        "EnableIPv6": False,
        "IPAM": {
            "Driver": "default",
            "Options": None,
            "Config": [
                {"Subnet": "10.0.1.0/24", "Gateway": "10.0.1.1", "AuxiliaryAddresses": {"r": "10.0.1.9"}}
            ],
        },
        "Internal": False,
        "Attachable": True,
        "Ingress": False,
        "ConfigFrom": {"Network": ""},
        "ConfigOnly": False,
        "Containers": {},
        "Options": {"com.docker.network.driver.overlay.vxlanid_list": "4097", "encrypted": ""},
        "Labels": {},
    }


def test_containers_on_a_network() -> None:
    network = Network(subnets=(Subnet("10.0.1.0/24"), Subnet("fd00::/64")))
    endpoint = Endpoint(id="e1", task_id="t1", number=0x0A000105, addresses=("10.0.1.5", "fd00::a00:105"))
    node = Endpoint(id="e2", node_id="m1")
    assert written(docker_json.network(network, (endpoint, node), {"t1": "web.1.t1"}))["Containers"] == {
        "t1": {
            "Name": "web.1.t1",
            "EndpointID": "e1",
            "MacAddress": "02:42:0a:00:01:05",
            "IPv4Address": "10.0.1.5/24",
            "IPv6Address": "fd00::a00:105/64",
        }
    }


def test_network_before_its_subnets_are_allocated() -> None:
    network = Network(spec=NetworkSpec(ipam=(IpamConfig("10.8.0.0/24"),)))
    assert written(docker_json.network(network))["IPAM"]["Config"] == [{"Subnet": "10.8.0.0/24"}]


def test_predefined_networks() -> None:
    found = [written(docker_json.network(each)) for each in predefined.NETWORKS]
    assert [(each["Name"], each["Driver"], each["Scope"]) for each in found] == [
        ("bridge", "bridge", "local"),
        ("host", "host", "local"),
        ("none", "null", "local"),
    ]
