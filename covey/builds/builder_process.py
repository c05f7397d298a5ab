"""What a builder is told, and how its process is run and ended."""

import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import IO, Protocol

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.cleanup import temporary_directory
from covey.io.process import open_pidfd, parent_of
from covey.io.syscalls import pidfd_send_signal
from covey.io.text_files import decode_text, read_at_most, read_bytes
from covey.parse.build_options import is_remote

STANDARD_INPUT = "-"
_DOCKERFILES = ("Dockerfile", "dockerfile", "Containerfile")
_END_TIMEOUT_S = 10.0
_CHECK_S = 0.2
_PIPE_BYTES = 1024 * 1024  # more than a pipe holds, so that a read cuts no short write

_FlagValue = bool | str | tuple[str, ...] | None


@dataclass(frozen=True, slots=True)
class Build:
    """What to build. `flags` are those that both builders take alike, as click names them: `{"build_arg": ("A=1",)}`.

    `dockerfile_text` takes the place of a file. `variables` are added to the builder's environment, for secrets.
    `own_images` were just built, so `pull` is not about them. A build `for_docker_client` obeys no `.containerignore`.
    With `named_paths` the context has only those, and the build raises `IncompleteContext` if it needs others.
    `secrets_of` is given the text of the steps that buildah will run, and returns the values of `--secret`.
    """

    context: str
    names: tuple[str, ...] = ()
    dockerfile: str = ""
    dockerfile_text: str = ""
    pull: bool = False
    flags: Mapping[str, _FlagValue] = field(default_factory=dict[str, _FlagValue])
    variables: Mapping[str, str] = field(default_factory=dict[str, str], repr=False)
    own_images: tuple[str, ...] = ()
    for_docker_client: bool = False
    named_paths: tuple[str, ...] | None = None
    secrets_of: Callable[[str], Sequence[str]] | None = None

    def arguments(self) -> Iterator[str]:
        """Yield the names and the flags for a builder's command line."""
        for name, value in {"tag": self.names, **self.flags}.items():
            flag = f"--{name.replace('_', '-')}"
            if value is True:
                yield flag
            elif value and (name, value) != ("network", "default"):
                # buildah would look for a network of that name.
                yield from (f"{flag}={each}" for each in ((value,) if isinstance(value, str) else value))

    def values(self, flag: str) -> tuple[str, ...]:
        """Return the values of a flag."""
        value = self.flags.get(flag)
        return value if isinstance(value, tuple) else (value,) if value and isinstance(value, str) else ()

    def contexts(self) -> dict[str, str]:
        """Return the additional contexts by their names."""
        return {
            name: path for name, _, path in (each.partition("=") for each in self.values("build_context"))
        }

    def build_arguments(self, environment: Mapping[str, str]) -> dict[str, str]:
        """Return the values that are given for ARGs. A name alone means the variable."""
        pairs = (each.partition("=") for each in self.values("build_arg"))
        return {
            name: value if sign else environment[name]
            for name, sign, value in pairs
            if sign or name in environment
        }

    def read_dockerfile(self) -> str:
        """Return the text of the Dockerfile, unless it is in a context that only the builder sees."""
        path = self.find_dockerfile()
        if self.dockerfile_text or not (path == STANDARD_INPUT or os.path.isdir(self.context)):
            return self.dockerfile_text
        try:
            if path == STANDARD_INPUT:
                data = read_at_most(sys.stdin.buffer, "the Dockerfile", limits.build_file_bytes_max)
            else:
                data = read_bytes(Path(path), limits.build_file_bytes_max)
        except OSError as error:
            raise FailedPrecondition(f"cannot use {path}: {error.strerror}") from error
        return decode_text(data, "the Dockerfile", "surrogateescape")

    def find_dockerfile(self) -> str:
        """Return the path of the Dockerfile; empty if the builder finds it. Raises `InvalidArgument` if it is missing."""
        if self.context == STANDARD_INPUT == self.dockerfile:
            raise InvalidArgument("the context and the Dockerfile cannot both be standard input")
        if self.context == STANDARD_INPUT or is_remote(self.context):
            return self.dockerfile
        if not os.path.isdir(self.context):
            raise InvalidArgument(f"the build context {self.context} is not a folder; check the path")
        if self.dockerfile_text or self.dockerfile == STANDARD_INPUT:
            return self.dockerfile
        paths = (
            [self.dockerfile] if self.dockerfile else [os.path.join(self.context, n) for n in _DOCKERFILES]
        )
        if found := next((path for path in paths if os.path.exists(path) and not os.path.isdir(path)), None):
            return os.path.abspath(found)
        raise InvalidArgument(
            f"there is no file {os.path.abspath(paths[0])}; write one, or name the Dockerfile"
        )


def tell(line: str) -> None:
    """Add a line to the builder's output."""
    sys.stderr.write(f"{line}\n")
    sys.stderr.flush()


def build_failed(what: str, program: str, code: int, remedy: str = "") -> FailedPrecondition:
    """Return the error for a build that the builder has ended."""
    return FailedPrecondition(
        f"the build of {what} failed ({program} exited with code {code}), so nothing was changed in the cluster; "
        + (remedy or "fix the build error above, and try again")
    )


class OutputTranslation(Protocol):
    """Says what is shown of a program's output."""

    def add(self, text: str) -> str:
        """Take a piece of the output."""
        ...

    def end(self, *, has_failed: bool) -> str:
        """Return the rest."""
        ...


def run_builder(
    argv: Sequence[str],
    environment: Mapping[str, str],
    *,
    quiet: bool,
    reads_input: bool = False,
    answer: IO[bytes] | None = None,
    translation: OutputTranslation | None = None,
) -> int:
    """Run a program until it ends, and return its exit code. It is ended if this command is.

    Its output goes to standard error; if `quiet`, only when it fails. `answer` takes its standard output.
    With a `translation`, that output is shown as it says, and `answer` takes standard error.
    """
    is_buildah = argv[0] == "buildah" and shutil.which("buildah", path=environment.get("PATH"))
    with tempfile.TemporaryFile() as held:
        output = held if quiet else sys.stderr
        try:
            process = subprocess.Popen(
                [*_with_own_mounts(), *argv] if is_buildah else argv,
                stdin=None if reads_input else subprocess.DEVNULL,
                stdout=subprocess.PIPE if translation else answer or output,
                stderr=answer if translation else output,
                env=environment,
            )
        except OSError as error:
            raise FailedPrecondition(f"cannot run {argv[0]}: {error.strerror}") from error
        try:
            if translation:
                _translate(process, translation, output.fileno())
            code = process.wait()
        finally:
            _end(process)
        if code:
            held.seek(0)
            sys.stderr.write(held.read().decode(errors="replace"))
    return code


def _translate(process: subprocess.Popen[bytes], translation: OutputTranslation, output: int) -> None:
    """Show the output until the process ends. What it leaves running may keep the pipe open."""
    assert process.stdout is not None
    with process.stdout as pipe, open(output, "wb", closefd=False) as shown:
        while True:
            has_ended = process.poll() is not None
            if select.select([pipe], [], [], 0 if has_ended else _CHECK_S)[0]:
                if not (piece := os.read(pipe.fileno(), _PIPE_BYTES)):
                    break
                shown.write(os.fsencode(translation.add(os.fsdecode(piece))))
                shown.flush()
            if has_ended:
                break
        shown.write(os.fsencode(translation.end(has_failed=bool(process.wait()))))


@cache
def _with_own_mounts() -> tuple[str, ...]:
    """Return the command that runs buildah in a mount namespace, which the kernel clears when buildah ends.

    buildah leaves some stages mounted, and all of them if it is killed. Whoever may not create the namespace cannot
    mount on the host either: buildah then makes one itself.
    """
    if not (program := shutil.which("unshare", path=os.defpath)):
        return ()
    prefix = (program, "--mount", "--propagation=slave")
    return (
        () if subprocess.run([*prefix, "/bin/true"], capture_output=True, check=False).returncode else prefix
    )


def _end(process: subprocess.Popen[bytes]) -> None:
    """End a builder that still runs, and what it has started: buildah leaves its step running.

    They have no process group of their own, because then they could not ask for a password on the terminal.
    """
    if process.poll() is not None:
        return
    with ExitStack() as stack:
        started = list[int]()
        for pid in _descendants(process.pid):
            with suppress(ProcessLookupError):
                started.append(open_pidfd(pid))
                stack.callback(os.close, started[-1])
        # A step is process 1 of its namespace, so it ignores SIGTERM.
        for number in (signal.SIGTERM, signal.SIGKILL):
            for each in started:
                with suppress(ProcessLookupError, PermissionError):  # it has ended, or is `sudo` or the like
                    pidfd_send_signal(each, number)
            process.send_signal(number)
            with suppress(subprocess.TimeoutExpired):
                process.wait(_END_TIMEOUT_S)


def _descendants(pid: int) -> list[int]:
    pids = (int(path.name) for path in Path("/proc").glob("[0-9]*"))
    parents = {each: parent_of(each) for each in pids}
    found = [pid]
    for each in found:  # which grows
        found += [child for child, parent in parents.items() if parent == each]
    return found[1:]


@contextmanager
def _ended_by_sigterm() -> Iterator[None]:
    """Let SIGTERM end this command as an exception does, unless the command handles it itself."""
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
        yield
        return
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


@contextmanager
def work_folder() -> Iterator[Path]:
    """A private folder for the time of a build. It is not in /tmp, which often is memory: images are large."""
    parent = os.environ.get("TMPDIR") or "/var/tmp"  # noqa: S108
    try:
        with _ended_by_sigterm(), temporary_directory(prefix="covey-build-", parent=parent) as path:
            yield path
    except BrokenPipeError:
        raise
    except OSError as error:
        raise FailedPrecondition(
            f"cannot work in {parent}: {error.strerror}; set TMPDIR to another folder"
        ) from error
