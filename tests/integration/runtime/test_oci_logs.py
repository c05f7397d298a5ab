"""What conmon writes of a container's output, and that it outlives a full disk."""

import asyncio
import os
from contextlib import suppress
from pathlib import Path

import pytest

from agent.logs.log_files import LogFiles
from agent.runtime.oci.host_info import process_start
from agent.runtime.runtime import Exit
from agent.session.messages import LogSelection
from covey import limits
from covey.model.logs.log_limits import LogLimits, log_limits
from covey.model.specs import LogConfig, Mount
from covey.model.states import MountKind
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.runtime_contract import end_of, running
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


def test_last_words_and_long_lines_are_read_as_they_were_written(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        long = "head -c 100000 /dev/zero | tr '\\0' x; echo"
        await running(bed, "a", "sh", "-c", f"{long}; printf result=42; printf 'panic: x' >&2")
        assert await end_of(bed, "a") == Exit(0)
        files = LogFiles(bed.runtime.log_path("a"), LogSelection())
        read = {(line.stderr, line.data) for line in files.history()}
        files.close()
        assert read == {(False, b"x" * 100_000), (False, b"result=42"), (True, b"panic: x")}
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())


def test_a_service_decides_how_much_is_kept(bed: ContainerBed, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("agent.runtime.oci.io.log_rotation.CONTAINER_LOG_CHECK_MS", 20)
    script = f"i=0; while [ $i -lt 5000 ]; do echo $i {'x' * 100}; i=$((i+1)); [ $((i % 100)) != 0 ] || sleep 0.02; done"
    options = {"max-size": "64k", "max-file": "2"}

    async def main() -> None:
        await bed.runtime.open()
        for name, log in (("a", LogConfig("local", options)), ("b", LogConfig("none"))):
            await bed.runtime.create(bed.container(name, "sh", "-c", script, log=log_limits(log)))
            await bed.runtime.start(name)
        assert (await end_of(bed, "a"), await end_of(bed, "b")) == (Exit(0), Exit(0))
        logs = {name: LogFiles(bed.runtime.log_path(name), LogSelection()) for name in ("a", "b")}
        kept = [int(line.data.split()[0]) for line in logs["a"].history()]
        assert kept == list(range(kept[0], 5000)), "the newest lines"
        assert 0 < len(kept) * 100 < 2 * limits.container_log_overrun * (64 << 10)
        # If the container ends amid a rotation, `log` or `log.0` is a further file that has no such number yet.
        assert sorted(path.name for path in bed.file("a", "").glob("log.[1-9]*")) == ["log.1", "log.2"]
        assert list(logs["b"].history()) == []
        assert not list(bed.file("b", "").glob("log*"))
        for name, files in logs.items():
            files.close()
            await bed.runtime.remove(name)
        await bed.runtime.close()

    asyncio.run(main())


@pytest.mark.campaign
@pytest.mark.parametrize("agent_runs", [True, False])
def test_conmon_begins_a_new_log_on_a_full_disk(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch, agent_runs: bool
) -> None:
    """When it is told to, and at its own limit. If it could not create the file, it would exit."""
    monkeypatch.setattr("agent.runtime.oci.io.log_rotation.CONTAINER_LOG_CHECK_MS", 20)
    state = bed.directory / "state"
    state.mkdir()
    assert os.system(f"mount -t tmpfs -o size=4m,nr_inodes=200 tmpfs {state}") == 0
    signals, line = bed.directory / "signals", "x" * 100
    signals.mkdir()
    script = f"until [ -e /signals/go ]; do sleep 0.01; done; while :; do echo {line}; sleep 0.005; done"

    async def main() -> None:
        await bed.runtime.open()
        log = LogLimits(max_bytes=3_000, files=2)
        mounts = (Mount(kind=MountKind.BIND, source=str(signals), target="/signals"),)
        await bed.runtime.create(bed.container("a", "sh", "-c", script, log=log, mounts=mounts))
        await bed.runtime.start("a")
        conmon = int(bed.file("a", "conmon.pid").read_text())
        files = {os.stat(bed.file("a", "log")).st_ino}
        with suppress(OSError):
            for number in range(200):
                (state / f"fill{number}").touch()
        if not agent_runs:
            await bed.stop_agent()
        (signals / "go").touch()

        def has_new_files() -> bool:
            files.add(os.stat(bed.file("a", "log")).st_ino)
            return len(files) >= (4 if agent_runs else 2)

        await wait_until_async("new log files", has_new_files)
        await asyncio.sleep(0.1)
        assert process_start(conmon), "conmon is still there"
        for each in state.glob("fill*"):
            each.unlink()
        if not agent_runs:
            await bed.start_agent()
        bed.kill("a")
        assert await end_of(bed, "a") == Exit(137)
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert not Path(state / "containers/a").exists()
