"""The scripts of `covey node add --btrfs`, with real Btrfs. The host is a mount namespace; ssh and systemd are fakes."""

import asyncio
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from cli.hosts import volume_disk
from cli.hosts.remote_host import RemoteHost, parse_login
from covey.errors import FailedPrecondition, InvalidArgument
from tests.fakes.fake_hosts import FakeHosts
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root
GIB = 1 << 30
VOLUMES, FILE = "/var/lib/covey/volumes", "/var/lib/covey/volumes.btrfs"
REMOTE = RemoteHost(parse_login("root@h"), hostname="h")
# /etc and /run are in memory, and /var/lib is an ext4 of 4 GiB. All end with the namespace.
BOOT = """
cd "$0"; mkdir memory; mount -t tmpfs none memory; mkdir memory/upper memory/work
mount -t overlay none -o lowerdir=/etc,upperdir=$PWD/memory/upper,workdir=$PWD/memory/work /etc
mount -t tmpfs none /run
truncate -s 4G disk; mkfs.ext4 -q disk; mount -o loop disk /var/lib; rm disk
rm -rf /etc/covey; printf '# no line break' >/etc/fstab
echo up; read -r _
"""


class Host:
    """Runs lines of shell in the namespace."""

    def __init__(self, pid: int) -> None:
        self.enter = ["nsenter", f"--mount=/proc/{pid}/ns/mnt"]

    def run(self, line: str) -> str:
        return subprocess.check_output([*self.enter, "sh", "-ec", line], text=True, timeout=TIMEOUT_S).strip()


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Host]:
    argv = ["unshare", "--mount", "sh", "-ec", BOOT, str(tmp_path)]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        assert holder.stdout
        assert holder.stdout.readline() == "up\n"
        made, fakes = Host(holder.pid), FakeHosts(tmp_path)
        fakes.add_program(
            "ssh", f'for last; do :; done; FAKE_UID=0 exec {" ".join(made.enter)} sh -c "$last"'
        )
        fakes.add_program("systemctl", "")
        monkeypatch.setenv("PATH", fakes.variables["PATH"])
        yield made


def provide(size: int = GIB) -> str:
    asyncio.run(volume_disk.check_room(REMOTE, size))
    return asyncio.run(volume_disk.provide(REMOTE, size))


def test_the_file_is_made_once_and_never_formatted_again(host: Host) -> None:
    with pytest.raises(FailedPrecondition, match="is not on Btrfs"):
        asyncio.run(volume_disk.require_btrfs(REMOTE))
    host.run(f"mkdir -p {VOLUMES}/.trash; echo interrupted >{FILE}.new")
    assert f"{FILE} (1GiB)" in provide()
    asyncio.run(volume_disk.require_btrfs(REMOTE))
    assert host.run(f"stat -c %a {FILE} {VOLUMES}; ls /var/lib/covey").split() == [
        "600", "700", "volumes", "volumes.btrfs",
    ]  # fmt: skip
    assert int(host.run(f"stat -c %b {FILE}")) * 512 >= GIB
    fstab = host.run(f"echo mine >{VOLUMES}/file; cat /etc/fstab")
    assert [line.split()[0] for line in fstab.splitlines()] == ["#", FILE]
    assert "already" in provide(2 * GIB)
    for undone in ("true", "sed -i /btrfs/d /etc/fstab"):  # as if it had been interrupted before these steps
        host.run(f"umount {VOLUMES}; {undone}")
        assert "(1GiB)" in provide(2 * GIB)
        assert host.run(f"cat {VOLUMES}/file /etc/fstab") == f"mine\n{fstab}"


@pytest.mark.parametrize(
    ("before", "size", "said"),
    [
        (f"mkdir -p {VOLUMES}/db", GIB, f"has volumes already .{VOLUMES}/db"),
        (f"mkdir -p {VOLUMES}/.trash/1; touch {VOLUMES}/.trash/1/note.json", GIB, "has volumes already"),
        (f"mkdir -p {VOLUMES}; mount -t tmpfs none {VOLUMES}", GIB, "a disk of its own"),
        (f"echo '/dev/late {VOLUMES} ext4 nofail' >/etc/fstab", GIB, "is not mounted"),
        ("echo '/dev/late /var/lib/covey ext4 nofail' >/etc/fstab", GIB, "is not mounted"),
        ("mkdir /etc/covey; echo 'state-dir = \"/srv\"' >/etc/covey/coveyd.toml", GIB, "state-dir"),
        (f"mkdir -p {VOLUMES}; echo other >{FILE}", GIB, "is no Btrfs"),
        ("true", 3 * GIB, r"it has room for 2\d\d\dm"),
    ],
)
def test_a_refusal_changes_nothing(host: Host, before: str, size: int, said: str) -> None:
    look = "cat /etc/fstab; find /var/lib /etc/udev/rules.d -printf '%p %s\\n' || true"
    found = host.run(f"{before}; {look}")
    with pytest.raises(FailedPrecondition, match=said):
        provide(size)
    assert host.run(look) == found


def test_a_kernel_that_cannot_mount_it_leaves_no_file_and_no_line(host: Host, tmp_path: Path) -> None:
    (tmp_path / "bin/mount").write_text("#!/bin/sh\necho unknown filesystem type >&2; exit 32\n")
    (tmp_path / "bin/mount").chmod(0o755)
    with pytest.raises(FailedPrecondition, match="unknown filesystem type"):
        provide()
    assert host.run("find /var/lib/covey -type f; cat /etc/fstab") == "# no line break"


def test_the_steps_of_the_guide_keep_the_volumes_and_grow_the_file(host: Host, tmp_path: Path) -> None:
    guide = (ROOT / "docs/how-to/keep-a-standby.md").read_text()
    steps = "".join(
        each["text"] for each in BLOCK.finditer(guide) if "deploy/test_volume_disk" in each["info"]
    )
    for name in ("systemctl", "coveyd"):
        (tmp_path / "bin" / name).write_text("#!/bin/sh\n")
        (tmp_path / "bin" / name).chmod(0o755)
    provide()
    written = "cat /etc/udev/rules.d/90-covey-volumes.rules; grep btrfs /etc/fstab"
    by_the_option = host.run(written)
    host.run(f"umount {VOLUMES}; rm {FILE} /etc/udev/rules.d/90-covey-volumes.rules; : >/etc/fstab")
    host.run(f"mkdir {VOLUMES}/db; echo mine >{VOLUMES}/db/file")
    host.run(steps.replace("50G", "1G").replace("100G", "2G"))
    assert host.run(written) == by_the_option
    assert host.run(f"cat {VOLUMES}/db/file; findmnt -bno FSTYPE,SIZE {VOLUMES}").split() == [
        "mine",
        "btrfs",
        str(2 * GIB),
    ]


def test_a_size_without_a_unit_is_refused() -> None:
    with pytest.raises(InvalidArgument, match="at least 1g"):
        volume_disk.file_size("50")
