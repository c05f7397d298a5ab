"""Containers in user namespaces: they have no rights on the host, and their files keep their owners on disk."""

import asyncio
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from agent.mounts import mount, unmount
from agent.runtime.oci.host_info import probe_host
from agent.runtime.runtime import Command, ContainerFile, ExecResult, Owner, SecretVariable
from covey.errors import FailedPrecondition
from covey.io import netns
from covey.io.user_namespaces import FIRST_ID, staging_directory
from covey.model.specs import Mount
from covey.model.states import MountKind
from devcluster.images.oci_layout import LayerEntry, directory
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import refused, said
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


@pytest.fixture
def private(bed: ContainerBed, tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    """The settings of a container in a user namespace. Its staging directory must not stay."""
    path = tmp_path_factory.mktemp("netns") / "a"
    netns.create(path, user_namespace=True)
    bed.add_layer(directory("data", 0o700, 999, 998), LayerEntry("data/first", b"1\n", 0o600, 999, 998))
    yield {"userns_mode": "private", "netns": str(path), "strict_confinement": True}
    netns.delete(path)
    assert not staging_directory(bed.file("a", "")).exists()


def owner(path: Path) -> tuple[int, int]:
    return path.stat().st_uid, path.stat().st_gid


def test_files_keep_their_owners_with_and_without_it(bed: ContainerBed, private: dict[str, Any]) -> None:
    (bound := bed.directory / "bound").mkdir(mode=0o700)
    mounts = (
        Mount(MountKind.VOLUME, "data", "/data"),
        Mount(MountKind.BIND, str(bound), "/bound"),
        Mount(MountKind.BIND, str(bound), "/read-only", read_only=True),
        Mount(MountKind.TMPFS, target="/scratch"),
    )
    files = (ContainerFile("/run/secrets/key", b"hush", 999, 998, 0o400),)
    owners = "stat -c %u:%g /data/first /data/new /bound/new /bin/busybox /etc/hostname /run/secrets/key"
    expected = ["999:998", "7:8", "0:0", "0:0", "0:0", "999:998"]
    write = "touch /data/new /bound/new /scratch/new /bin/busybox.new && chown 7:8 /data/new && ! touch /read-only/a"
    write += " && ! touch /run/secrets/key"
    assert said(bed, f"{write} && {owners}", mounts=mounts, files=files, **private) == expected
    assert said(bed, owners, mounts=mounts, files=files) == expected
    assert owner(bound / "new") == (0, 0)
    assert said(bed, "cat /data/first", mounts=mounts, user="999", read_only=True, **private) == ["1"]


def test_its_root_is_nobody_on_the_host_and_still_serves(bed: ContainerBed, private: dict[str, Any]) -> None:
    async def main() -> None:
        await bed.runtime.open()
        script = "rm /data/first && echo 1 >/mine && echo up >/dev/stdout && httpd -f -p 80"
        secrets, kept = (SecretVariable("KEY", "hush"),), Owner("o" * 25)
        container = bed.container(
            "a", "sh", "-c", script, init=True, secret_variables=secrets, owner=kept, **private
        )
        await bed.runtime.create(container)
        assert owner(Path(f"/proc/{await bed.runtime.start('a')}")) == (FIRST_ID, FIRST_ID)
        await wait_until_async("its first line", lambda: bed.runtime.log_path("a").read_text())
        assert bed.runtime.log_path("a").read_text().endswith(" up\n")
        await bed.restart()
        check = "until netstat -ltn | grep -q :80; do sleep 0.1; done; echo $KEY $(ls /sys/class/net/lo/mtu) >/dev/stdout"
        assert await bed.runtime.exec("a", ("sh", "-c", check), 60) == ExecResult(
            0, "hush /sys/class/net/lo/mtu\n"
        )
        for terminal in (None, (24, 80)):
            command = Command(args=("sh", "-c", "id -u >/dev/stdout"), user="999", terminal=terminal)
            async with bed.runtime.open_command("a", command) as session:
                assert b"".join([data async for data, _ in session.output()]).strip() == b"999"
        assert (await bed.runtime.audit(lambda _: True)).findings == ()
        facts = (await bed.runtime.describe(["a"]))["a"]
        assert [each for each in facts.mounts if each.source.startswith("/run/covey-userns")] == []
        assert owner(bed.runtime.kept.writable_layer(kept.id) / "mine") == (0, 0)
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())


def test_what_it_cannot_have_is_named(bed: ContainerBed, private: dict[str, Any]) -> None:
    message = refused(bed, mounts=(Mount(MountKind.BIND, "/proc/sys", "/m"),), **private)
    assert "the file system of the mount at /m (/proc/sys) lacks on this node" in message
    assert "has no user or group 1000640000" in refused(bed, user="1000640000", **private)


def test_a_file_system_below_a_bind_is_named_and_can_be_left_out(
    bed: ContainerBed, private: dict[str, Any], tmp_path: Path
) -> None:
    (below := tmp_path / "below").mkdir()
    mount("none", below, "ramfs")
    try:
        bind = Mount(MountKind.BIND, str(below.parent), "/m")
        message = refused(bed, mounts=(bind,), **private)
        assert "a file system below the mount at /m" in message
        assert "bind-recursive=disabled" in message
        assert said(bed, "ls /m", mounts=(replace(bind, not_recursive=True),), **private) == ["below"]
    finally:
        unmount(below)


def test_it_takes_the_usual_settings_of_the_kernel(bed: ContainerBed, private: dict[str, Any]) -> None:
    sysctls = {"net.ipv4.ping_group_range": "0 2147483647"}
    script = "cat /proc/sys/net/ipv4/ping_group_range /proc/self/oom_score_adj"
    groups, score = said(bed, script, sysctls=sysctls, oom_score_adj=-500, **private)
    assert groups.split() == ["0", "249999999"]
    assert int(score) == max(-500, probe_host().oom_score_adj_min)


def test_it_never_runs_in_the_hosts_user_namespace_instead(bed: ContainerBed) -> None:
    with pytest.raises(FailedPrecondition, match="could not make a user namespace"):
        said(bed, "true", userns_mode="private", netns=f"/proc/{os.getpid()}/ns/net")
