"""What people see of a container, read from its files."""

import asyncio
import os
from pathlib import Path

import msgspec
from msgspec.structs import replace

from agent.runtime.oci.bundle import Bundle, ContainerRecord, RecordedPhase
from agent.runtime.oci.container_handle import ContainerHandle
from agent.runtime.oci.io.container_facts import describe_containers, read_facts
from agent.runtime.runtime import ContainerFacts, ContainerState, ObservedContainer


def test_a_container_that_ends_at_once_does_not_end_before_its_start(tmp_path: Path) -> None:
    bundle = Bundle(tmp_path / "a")
    bundle.exit_dir.mkdir(parents=True)
    record = ContainerRecord("a", RecordedPhase.RUNNING, "boot", "/")
    for path, text, at_ns in (
        (bundle.config, b"{}", 1_000),
        (bundle.exit_code, b"7", 2_000),
        (bundle.record, msgspec.json.encode(record), 3_000),  # the agent was slower than the container
    ):
        path.write_bytes(text)
        os.utime(path, ns=(at_ns, at_ns))
    facts = read_facts([bundle])["a"]
    assert (facts.created_ns, facts.started_ns, facts.finished_ns) == (1_000, 2_000, 2_000)


def test_the_files_of_a_container_are_read_until_they_have_its_start_and_its_end(tmp_path: Path) -> None:
    bundle, record = Bundle(tmp_path / "a"), ContainerRecord("a", RecordedPhase.STARTING, "boot", "/")
    bundle.exit_dir.mkdir(parents=True)
    bundle.upper.mkdir()
    bundle.config.write_bytes(b"{}")
    bundle.exit_code.write_bytes(b"7")
    bundle.write_record(record)
    handle = ContainerHandle(bundle, record, -1, None)
    handle.final = ObservedContainer("a", ContainerState.EXITED)

    def described() -> ContainerFacts:
        return asyncio.run(describe_containers(["a"], {"a": handle}, lambda _: bundle, sizes=True))["a"]

    assert not described().started_ns
    bundle.write_record(replace(record, phase=RecordedPhase.RUNNING))
    assert (facts := described()).started_ns
    bundle.config.unlink()
    (bundle.upper / "copied").write_bytes(b"123")
    assert described() == replace(facts, written_bytes=3, total_bytes=3)
