"""How volumes with options are mounted: the arguments of mount(2), and what a failure usually means."""

import errno

import pytest

from agent.volumes.io.mount_volume import MountCall, mount_calls, resolve
from agent.volumes.io.volume_mounts import usual_cause
from covey.model.volumes import mounted_type, options_fault

NAMES = {"files": "10.1.0.9", "10.1.0.5": "10.1.0.5"}


@pytest.mark.parametrize(
    ("kind", "device", "o", "calls"),
    [
        # As Docker's `local` driver calls it: volume/local/local_unix.go and moby/sys/mount.
        ("nfs", ":/srv/x", "addr=10.1.0.5,rw,nfsvers=4", [(":/srv/x", "nfs", 0, "addr=10.1.0.5,nfsvers=4")]),
        (
            "nfs",
            ":/x",
            "nolock,addr=files,ro,soft",
            [(":/x", "nfs", 1, "nolock,addr=10.1.0.9,soft")],
        ),
        (
            "cifs",
            "//files/share",
            "username=me,password=a b,vers=3.0",
            [("//10.1.0.9/share", "cifs", 0, "username=me,password=a b,vers=3.0")],
        ),
        ("cifs", "//x/share", "addr=files", [("//x/share", "cifs", 0, "addr=10.1.0.9")]),
        (
            "cifs",
            "//files/My%20Share",
            "password=ab,,cd,ro",
            [("//10.1.0.9/My Share", "cifs", 1, "password=ab,,cd")],
        ),
        ("cifs", "//10.1.0.5/100%25", "", [("//10.1.0.5/100%25", "cifs", 0, "")]),
        ("local", "/srv/x", "bind", [("/srv/x", "local", 4096, "")]),
        ("tmpfs", "tmpfs", "size=100m,uid=1000,noexec", [("tmpfs", "tmpfs", 8, "size=100m,uid=1000")]),
        ("none", "/srv/x", "bind", [("/srv/x", "none", 4096, "")]),
        ("none", "/srv/x", "rbind,ro", [("/srv/x", "none", 0x5001, ""), ("", "", 0x5021, "")]),
        ("ext4", "/dev/vdb", "", [("/dev/vdb", "ext4", 0, "")]),
        (
            "none",
            "/x",
            "defaults,bind,rshared",
            [("/x", "none", 0x5000, ""), ("", "", (1 << 20) | 0x4000, "")],
        ),
    ],
)
def test_mounts_are_those_of_docker(kind: str, device: str, o: str, calls: list[tuple[object, ...]]) -> None:
    options = {"type": kind, "device": device, "o": o}
    assert mount_calls(options, NAMES.__getitem__) == [MountCall(*call) for call in calls]  # type: ignore[arg-type]


@pytest.mark.parametrize("kind", ["none", "bind", "local", "volume", "nfs"])
def test_a_bind_may_have_any_type_which_says_nothing_of_its_data(kind: str) -> None:
    options = {"type": kind, "device": "/srv/x", "o": "rw,bind"}
    assert (options_fault(options), mounted_type(options)) == (None, "none")


def test_addresses_need_no_name_server() -> None:
    assert [resolve(each) for each in ("10.1.0.5", "[fd00::1]", "fd00::1", "localhost")] == [
        "10.1.0.5",
        "fd00::1",
        "fd00::1",
        "127.0.0.1",
    ]


@pytest.mark.parametrize(
    ("kind", "o", "number", "says"),
    [
        ("nfs", "addr=x", errno.ENODEV, "modprobe nfs"),
        ("nfs", "addr=x", errno.EACCES, "exports this path"),
        ("nfs", "rw", errno.EINVAL, "addr=SERVER"),
        ("nfs", "addr=x", errno.EINVAL, "check the option o"),
        ("nfs", "addr=x", errno.ENOENT, "shares this path"),
        ("nfs", "addr=x", errno.ETIMEDOUT, "the node reaches it"),
        ("nfs", "addr=x", errno.EPROTONOSUPPORT, "vers="),
        ("cifs", "", errno.EACCES, "username and password"),
        ("cifs", "", 0, "name servers"),
        ("none", "", errno.ENODEV, "add bind"),
        ("none", "bind", errno.ENOENT, "create the device"),
        ("nfs", "bind", errno.ENOENT, "create the device"),
    ],
)
def test_a_failure_says_what_usually_causes_it(kind: str, o: str, number: int, says: str) -> None:
    assert says in usual_cause({"type": kind, "device": "x", "o": o}, number)
