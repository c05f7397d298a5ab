"""Records a container that conmon has just created."""

from pathlib import Path

import msgspec

from agent.runtime.oci.bundle import Bundle, ContainerRecord, RecordedPhase
from agent.runtime.oci.host_info import process_start
from agent.runtime.oci.interpreter import require_interpreter
from agent.runtime.runtime import Container

from .log_rotation import keep_current


def record_created(
    bundle: Bundle, record: ContainerRecord, container: Container, pid: int
) -> ContainerRecord:
    """Record the processes of a new container. It blocks: call it in a thread."""
    require_interpreter(Path(f"/proc/{pid}/root"), container)
    conmon_pid = bundle.read_pid(bundle.conmon_pid)
    record = msgspec.structs.replace(
        record,
        phase=RecordedPhase.CREATED,
        pid=pid,
        pid_start=process_start(pid),
        conmon_pid=conmon_pid,
        conmon_start=process_start(conmon_pid),
    )
    bundle.write_record(record)
    keep_current(bundle, record)
    return record
