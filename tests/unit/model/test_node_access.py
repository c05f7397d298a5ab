"""How devices are written, and which of them a node's settings allow."""

import pytest

from cli.spec.apply_options import update_spec
from covey.errors import InvalidArgument
from covey.model.containers.node_access import not_allowed
from covey.model.placement import generic
from covey.model.specs import ContainerSpec, Device, DeviceRate, ServiceSpec, TaskSpec
from covey.parse.devices import bytes_rate, device, operations_rate
from covey.validation.containers import check_devices

BY_PATH = "/dev/disk/by-path/pci-0000:00:1f.2-ata-1"


@pytest.mark.parametrize(
    ("text", "parsed"),
    [
        ("/dev/fuse:/dev/fuse:rwm", Device("/dev/fuse")),
        ("/dev/dri/", Device("/dev/dri")),
        ("/dev/sdb:r", Device("/dev/sdb", "", "r")),
        (f"{BY_PATH}:/dev/data:rw", Device(BY_PATH, "/dev/data", "rw")),
        ("nvidia.com/gpu=0:1", Device("nvidia.com/gpu=0:1")),
    ],
)
def test_devices_are_parsed(text: str, parsed: Device) -> None:
    assert device(text) == parsed
    check_devices(ContainerSpec(devices=(parsed,)))


@pytest.mark.parametrize("text", ["", "fuse", "/dev/a:b", "/dev/a:/dev/b:rx", "/dev/a:", "gpu=0", "a.com/b="])
def test_what_is_no_device_is_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="is not a device: write PATH"):
        device(text)


def test_limits_of_disks_are_parsed() -> None:
    assert bytes_rate(f"{BY_PATH}:1mb") == DeviceRate(BY_PATH, 1 << 20)
    assert operations_rate("/dev/sda:50") == DeviceRate("/dev/sda", 50)
    with pytest.raises(InvalidArgument, match="is not PATH:NUMBER"):
        operations_rate("/dev/sda:1m")
    with pytest.raises(InvalidArgument, match="is not PATH:SIZE"):
        bytes_rate("/dev/sda")


def test_a_device_is_removed_by_either_of_its_paths() -> None:
    devices = (Device("/dev/a", "/dev/x"), Device("/dev/b", "/dev/y"), Device("/dev/c"))
    spec = ServiceSpec(task=TaskSpec(ContainerSpec(devices=devices)))
    given = {"device_rm": (device("/dev/a"), device("/dev/y"))}
    assert update_spec(spec, given).task.container.devices == (Device("/dev/c"),)


def test_the_ipc_settings_of_a_node_are_not_for_its_containers() -> None:
    with pytest.raises(InvalidArgument, match="is a setting of the node with ipc host"):
        check_devices(ContainerSpec(ipc_mode="host", sysctls={"kernel.shmmax": "1"}))


def test_patterns_allow_only_what_they_name() -> None:
    allowed = ("/dev/ttyUSB*", "/dev/dri", "a.com/gpu=*")
    fine = ["/dev/ttyUSB0", "/dev/dri", "/dev/dri/card0", "a.com/gpu=all"]
    others = ["/dev/tty0", "/dev", "/dev/drive", "/dev/dri/../sda", "a.com/nic=0", "privileged"]
    assert not_allowed([*fine, *others], allowed) == others
    assert not_allowed([*fine, "privileged", "host-pid"], ("devices", "host-pid")) == ["privileged"]


def test_a_node_offers_a_resource_by_its_cdi_name() -> None:
    assert [each.value for each in generic.offered(["gpu=a.com/gpu=0,gpu=UUID-1"])] == [
        "a.com/gpu=0",
        "UUID-1",
    ]
