"""The process that runs a build's worker within its limits, and cleans up after it. SIGTERM ends the build.

It has a namespace for mounts, which the gateway gives it.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from covey import limits
from covey.builds.builder_process import tell
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.process import make_expendable
from covey.io.syscalls import mount_memory, signal_when_parent_ends, unmount
from covey.io.waiting import Poll
from covey.model.quantity import data_size

from .cgroup import BuildCgroup, memory_limit
from .folders import BuildFolders, DiskShort
from .job import BuildJob, BuildOutcome, read_job, report

_CHECK_S = 0.1
_CLEANUP_S = 60.0
# When the first process of these namespaces ends, the kernel ends all others and removes their mounts.
_CONTAINED = ("unshare", "--pid", "--kill-child", "--mount-proc", "--propagation=slave")


class BuildSupervisor:
    """Runs one job. Once `is_cancelled`, it only cleans up."""

    def __init__(self, job: BuildJob) -> None:
        self._job = job
        self._folders, self._cgroup = BuildFolders(job.config.state), BuildCgroup(job.config)
        self.is_cancelled = False

    def run(self) -> None:
        """Build as soon as no other build runs. The worker reports its own outcome."""
        poll, has_told = Poll(_CHECK_S, limits.build_wait_s), False
        while not self.is_cancelled:
            with self._folders.try_lock() as is_locked:
                if is_locked:
                    return self._build()
            if not has_told:
                has_told = True
                tell("Waiting for another build on this manager")
            if not poll.again_blocking():
                raise Unavailable(
                    f"other builds have kept this manager busy for {limits.build_wait_s:g} s; try again, or build on "
                    "another manager"
                )
        return None

    def _build(self) -> None:
        if self._folders.work.exists():  # the host has crashed, so the cache may have half-written layers
            self._remove_cgroup()
            self._folders.remove_cache()
        environment, is_built, keeps_cache = self._folders.prepare(), False, True
        mounts = ExitStack()
        try:
            self._cgroup.create()
            self._cgroup.block_subnets()
            if self._job.options.session is not None:
                mounts.enter_context(_in_memory(self._folders.containers))
            is_built = self._run_worker(environment)
        except DiskShort:
            keeps_cache = False
            raise
        finally:
            with mounts:
                self._remove_cgroup()
                keeps_cache = keeps_cache and (is_built or _remove_containers(environment))
            if keeps_cache:
                self._folders.remove_work()
            else:
                self._folders.remove_cache()

    def _run_worker(self, environment: Mapping[str, str]) -> bool:
        worker, poll = self._start_worker(environment), Poll(_CHECK_S, limits.build_timeout_s)
        try:
            while worker.poll() is None and not self.is_cancelled:
                self._folders.check_room()
                if not poll.again_blocking():
                    raise FailedPrecondition(
                        f"the build was stopped after {limits.build_timeout_s:g} s; `covey build` has no time limit"
                    )
        finally:
            worker.kill()
            worker.wait(_CLEANUP_S)
        if worker.returncode and self._cgroup.has_run_out_of_memory():
            tell(
                f"Note: the build has reached its memory limit of {data_size(memory_limit(self._job.config))}; if a "
                "step was killed, use `covey build` on a machine with more memory"
            )
        return worker.returncode == 0

    def _start_worker(self, environment: Mapping[str, str]) -> subprocess.Popen[bytes]:
        def enter() -> None:
            signal_when_parent_ends(signal.SIGKILL)
            make_expendable(os.getpid())
            self._cgroup.join()

        return subprocess.Popen(
            [*_CONTAINED, sys.executable, "-P", "-m", f"{__package__}.worker", sys.argv[1]],
            env=environment,
            pass_fds=[int(sys.argv[1])],
            umask=0o022,
            preexec_fn=enter,
        )

    def _remove_cgroup(self) -> None:
        poll = Poll(_CHECK_S, _CLEANUP_S)
        while not self._cgroup.remove():
            if not poll.again_blocking():
                raise Unavailable(
                    f"processes of a build still run {_CLEANUP_S:g} s after they were killed; check this manager's disk"
                )


@contextmanager
def _in_memory(folder: Path) -> Iterator[None]:
    """Keep what is written to a folder off the disk. If this process is killed, the kernel drops it."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    mount_memory(folder)
    try:
        yield
    finally:
        unmount(folder)


def _remove_containers(environment: Mapping[str, str]) -> bool:
    """Remove what an interrupted buildah has left in its store. Returns False if that store is unusable."""
    with suppress(subprocess.TimeoutExpired):
        argv = [*_CONTAINED, "buildah", "rm", "--all"]
        done = subprocess.run(argv, env=environment, capture_output=True, timeout=_CLEANUP_S, check=False)
        return done.returncode == 0
    return False


def main() -> int:
    """Run the job, unless the gateway has ended already."""
    job = read_job()
    supervisor = BuildSupervisor(job)

    def cancel(*_: object) -> None:
        supervisor.is_cancelled = True

    signal.signal(signal.SIGTERM, cancel)
    signal_when_parent_ends(signal.SIGTERM)
    try:
        if os.getppid() == job.gateway_pid:
            supervisor.run()
    except CoveyError as error:
        return report(BuildOutcome(error=str(error)))
    except OSError as error:
        return report(
            BuildOutcome(error=f"this manager cannot build: {error}; fix that, or use `covey build`")
        )
    return 0


if __name__ == "__main__":
    sys.exit(main())
