"""Variables that are secrets: the container's processes have them, and no file on a disk does."""

import asyncio
import secrets
import subprocess

import pytest

from agent.runtime.oci.bundle import Bundle
from agent.runtime.oci.io.container_facts import read_facts
from agent.runtime.runtime import Command, SecretVariable
from covey import limits
from covey.errors import CoveyError, Unavailable
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import exec_output, played
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root

MARK = secrets.token_hex(16)
VALUE = f' "ü=\\ {MARK}\n'
SECRET = (SecretVariable("PASSWORD", VALUE),)
PRINT = 'printf %s "$PASSWORD"'


def places(bed: ContainerBed) -> list[str]:
    """The files that have the value, in memory or on the disk."""
    argv = ["grep", "-rlF", "--devices=skip", MARK, "."]
    return subprocess.run(
        argv, cwd=bed.directory, capture_output=True, text=True, timeout=60, check=False
    ).stdout.split()


async def output(bed: ContainerBed, command: Command) -> str:
    async with bed.runtime.open_command("a", command) as session:
        return b"".join([data async for data, _ in session.output()]).decode()


def test_all_processes_have_the_value_and_only_memory_keeps_it(bed: ContainerBed) -> None:
    in_memory = ["./run/files/a/variables.json"]

    async def steps() -> None:
        assert f"PASSWORD={VALUE}\0" in await exec_output(bed, "cat /proc/1/environ")
        assert await exec_output(bed, PRINT) == VALUE
        await bed.restart()
        assert await exec_output(bed, PRINT) == VALUE
        assert await output(bed, Command(args=("sh", "-c", PRINT), user="7")) == VALUE
        assert await output(bed, Command(args=("sh", "-c", PRINT), env=("PASSWORD=own",))) == "own"
        await bed.runtime.detach_command("a", Command(args=("sleep", "60")))
        async with bed.runtime.open_command("a", Command(args=("sleep", "60"))):
            assert places(bed) == in_memory
        running = (await bed.runtime.describe(["a"]))["a"]
        bed.kill("a")
        await bed.runtime.wait("a")
        await wait_until_async("its memory to go", lambda: not bed.with_files())
        assert places(bed) == []
        assert (await bed.runtime.describe(["a"]))["a"].env == running.env
        assert "PASSWORD_FILE=other" in running.env
        assert MARK not in repr(running)

    played(bed, steps, env=("PASSWORD_FILE=other",), secret_variables=SECRET)


def test_the_longest_values_that_managers_accept_can_be_variables(bed: ContainerBed) -> None:
    size = limits.variable_bytes_max - len("V0=") - 1
    count = limits.secret_variables_bytes_max // size
    longest = tuple(SecretVariable(f"V{number}", "\x01" * size) for number in range(count))

    async def steps() -> None:
        assert await exec_output(bed, f"echo ${{#V0}} ${{#V{count - 1}}}") == f"{size} {size}\n"

    played(bed, steps, secret_variables=longest)


def test_a_copy_that_the_runtime_keeps_loses_the_value(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    """crun keeps one. It runs only in tests/hosts and tests/vm."""
    copy = bed.directory / "run/runtime/a/config.json"
    keep = f'case " $* " in *" create "*) cat {bed.file("a", "config.json")} >{copy};; esac'
    bed.stand_in("runc", f'#!/bin/sh\n{bed.runc} "$@" || exit\n{keep}\n', monkeypatch)

    async def steps() -> None:
        assert copy.read_bytes() == bed.file("a", "config.json").read_bytes()
        assert places(bed) == ["./run/files/a/variables.json"]

    played(bed, steps, secret_variables=SECRET)


def test_no_command_runs_without_its_secrets(bed: ContainerBed) -> None:
    async def steps() -> None:
        bed.file("a", "variables.json").readlink().unlink()
        with pytest.raises(Unavailable, match="cannot run a command in it now"):
            await exec_output(bed, "true")

    played(bed, steps, secret_variables=SECRET)


def test_a_container_that_cannot_be_created_shows_and_leaves_no_value(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        with pytest.raises(CoveyError, match="missing") as failure:
            await bed.runtime.create(bed.container("a", "missing", secret_variables=SECRET))
        assert MARK not in str(failure.value)
        await bed.runtime.close()

    asyncio.run(main())
    assert places(bed) == []
    bed.wait_for_no_traces()


def test_a_container_is_not_described_while_its_specification_has_the_value(bed: ContainerBed) -> None:
    """The agent may be killed then, too."""

    async def main() -> None:
        await bed.runtime.open()
        bundle = Bundle(bed.file("a", ""))
        bed.runtime._prepare(bed.container("a", "true", secret_variables=SECRET), bundle)
        assert sorted(places(bed)) == ["./run/files/a/config.json", "./run/files/a/variables.json"]
        assert read_facts([bundle]) == {}
        await bed.restart()
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert places(bed) == []
    bed.wait_for_no_traces()
