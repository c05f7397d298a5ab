"""Builds images with the builder of this machine, buildah or Docker.

Covey builds nothing itself. Both builders take the same flags, keep their own cache, and write the same archive.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, NamedTuple

from covey.client.localhost import LocalhostForwards
from covey.errors import FailedPrecondition, InvalidArgument
from covey.parse.build_options import is_remote

from .buildah import SETTINGS_VARIABLE, registry_settings, with_bound_files_in_key

STANDARD_INPUT = "-"
_CHOICE = "COVEY_BUILDER"
_DOCKERFILES = ("Dockerfile", "dockerfile", "Containerfile")
_ENGINE_TIMEOUT_S = 10.0
_IS_COVEY = "docker talks to Covey, which does not build"

_FlagValue = bool | str | tuple[str, ...] | None


@dataclass(frozen=True, slots=True)
class Build:
    """What to build. `flags` are those that both builders take alike, as click names them: `{"build_arg": ("A=1",)}`.

    `dockerfile_text` takes the place of a file. `variables` are added to the builder's environment, for secrets.
    """

    context: str
    names: tuple[str, ...] = ()
    dockerfile: str = ""
    dockerfile_text: str = ""
    pull: bool = False
    flags: Mapping[str, _FlagValue] = field(default_factory=dict[str, _FlagValue])
    variables: Mapping[str, str] = field(default_factory=dict[str, str], repr=False)

    def arguments(self) -> Iterator[str]:
        """Yield the names and the flags for a builder's command line."""
        for name, value in {"tag": self.names, **self.flags}.items():
            flag = f"--{name.replace('_', '-')}"
            if value is True:
                yield flag
            elif value and (name, value) != (
                "network",
                "default",
            ):  # buildah would look for a network of that name
                yield from (f"{flag}={each}" for each in ((value,) if isinstance(value, str) else value))

    def contexts(self) -> dict[str, str]:
        """Return all contexts by their names. That of the main one is empty."""
        others = self.flags.get("build_context")
        named = (each.partition("=") for each in others) if isinstance(others, tuple) else ()
        return {name: path for name, _, path in named} | {"": self.context}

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


class Builder(NamedTuple):
    """A builder: `buildah` or `docker`, and the environment in which it works."""

    program: str
    environment: Mapping[str, str]

    def build(self, build: Build, what: str, forwards: LocalhostForwards | None, *, quiet: bool) -> str:
        """Build an image in the builder's store, and return its id. The builder's output goes to standard error.

        `forwards` are those of a dev cluster. Raises `FailedPrecondition`, which calls the image `what`, if it fails.
        """
        with work_folder() as folder:
            argv = [self.program, "build", f"--iidfile={folder / 'id'}", *self._own_options(build)]
            argv += [*build.arguments(), *self._dockerfile_options(build, folder)]
            is_path = build.context != STANDARD_INPUT and not is_remote(build.context)
            argv.append(os.path.abspath(build.context) if is_path else build.context)
            variables = dict(build.variables)
            if self.program == "buildah" and (settings := registry_settings(self.environment, forwards)):
                (folder / "registries.conf").write_text(settings)
                variables[SETTINGS_VARIABLE] = str(folder / "registries.conf")
            if code := self._run(argv, variables, quiet=quiet, reads_input=build.context == STANDARD_INPUT):
                raise FailedPrecondition(
                    f"the build of {what} failed ({self.program} ended with exit code {code}), so nothing was changed "
                    "in the cluster; mend what the builder says above, and try again"
                )
            return (folder / "id").read_text().strip()

    def _dockerfile_options(self, build: Build, folder: Path) -> list[str]:
        """Name the Dockerfile, or a copy in `folder` if it is no file or buildah needs a changed one."""
        path = build.find_dockerfile()
        is_file = os.path.isdir(build.context) and path not in ("", STANDARD_INPUT)
        if not (is_file or build.dockerfile_text or path == STANDARD_INPUT):
            return [f"--file={path}"] if path else []  # it is in a context that only the builder sees
        try:
            data = Path(path).read_bytes() if is_file else sys.stdin.buffer.read() if path else b""
            text = original = build.dockerfile_text or os.fsdecode(data)
            if self.program == "buildah":
                text = with_bound_files_in_key(text, build.contexts())
            if is_file and text == original and os.path.isfile(path):
                return [f"--file={path}"]
            (folder / "Dockerfile").write_bytes(os.fsencode(text))
        except OSError as error:
            raise FailedPrecondition(f"cannot use {error.filename or path}: {error.strerror}") from error
        own_ignores = [f"{path}.dockerignore"] if is_file and self.program == "buildah" else []
        return [
            f"--file={folder / 'Dockerfile'}",
            *(f"--ignorefile={each}" for each in own_ignores if os.path.exists(each)),
        ]

    def _own_options(self, build: Build) -> list[str]:
        if self.program == "docker":
            return ["--pull"] if build.pull else []
        # As Docker: a cache of layers, and the format that has HEALTHCHECK and SHELL.
        return ["--layers", "--format=docker", *(["--pull=always"] if build.pull else [])]

    def save(self, image_id: str, archive: Path) -> None:
        """Write an image of the builder's store as an archive. The same image gives the same layers each time."""
        if self.program == "docker":
            argv = ["docker", "save", f"--output={archive}", image_id]
        else:
            argv = [
                "buildah",
                "push",
                "--quiet",
                image_id.removeprefix("sha256:"),
                f"docker-archive:{archive}",
            ]
        if self._run(argv, {}, quiet=True):
            raise FailedPrecondition(
                f"{self.program} cannot write the image to {archive.parent.parent}, as it says above; if that disk is "
                "full, set TMPDIR to a folder on another one"
            )

    def _run(
        self, argv: Sequence[str], variables: Mapping[str, str], *, quiet: bool, reads_input: bool = False
    ) -> int:
        """Run the builder until it ends or is interrupted. If `quiet`, its output is shown only when it fails."""
        output: int | IO[str] = subprocess.PIPE if quiet else sys.stderr
        try:
            done = subprocess.run(
                argv,
                stdin=None if reads_input else subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                env={**self.environment, **variables},
                check=False,
            )
        except OSError as error:
            raise FailedPrecondition(f"cannot run {self.program}: {error.strerror}") from error
        if quiet and done.returncode:
            sys.stderr.write(done.stdout.decode(errors="replace"))
        return done.returncode


@contextmanager
def work_folder() -> Iterator[Path]:
    """A private folder for the time of a build. It is not in /tmp, which often is memory: images are large."""
    parent = os.environ.get("TMPDIR") or "/var/tmp"  # noqa: S108
    try:
        with tempfile.TemporaryDirectory(prefix="covey-build-", dir=parent) as path:
            yield Path(path)
    except BrokenPipeError:
        raise
    except OSError as error:
        raise FailedPrecondition(
            f"cannot work in {parent}: {error.strerror}; set TMPDIR to another folder"
        ) from error


def find_builder(environment: Mapping[str, str]) -> Builder:
    """Return buildah, or else Docker if its engine answers, unless `COVEY_BUILDER` chooses. Raises `Refused`."""
    choice = environment.get(_CHOICE, "")
    if choice not in ("", "buildah", "docker"):
        raise InvalidArgument(f"{_CHOICE} is {choice!r}; set it to buildah or docker, or unset it")
    reasons = list[str]()
    if choice != "docker":
        if shutil.which("buildah", path=environment.get("PATH")):
            return Builder("buildah", environment)
        reasons.append("buildah is not installed")
    if choice != "buildah":
        # Attestations contain the time, so each build would be a new image.
        own = {"BUILDX_NO_DEFAULT_ATTESTATIONS": "1", **environment}
        if (problem := _engine_problem(own)) == _IS_COVEY and own.pop("DOCKER_HOST", ""):
            problem = _engine_problem(own) and _IS_COVEY  # this machine may have an engine of its own
        if not problem:
            return Builder("docker", own)
        reasons.append(problem)
    remedy = (
        f"start Docker, or unset {_CHOICE}" if choice == "docker" else "install buildah (apt install buildah)"
    )
    raise FailedPrecondition(f"this machine has no builder: {', and '.join(reasons)}; {remedy}")


def _engine_problem(environment: Mapping[str, str]) -> str:
    """Return why `docker` cannot build; empty if it can."""
    if not shutil.which("docker", path=environment.get("PATH")):
        return "docker is not installed"
    argv = ["docker", "version", "--format={{.Server.Platform.Name}}"]
    try:
        done = subprocess.run(
            argv,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env=environment,
            timeout=_ENGINE_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return f"Docker's engine does not answer within {_ENGINE_TIMEOUT_S:g} s"
    except OSError as error:
        return f"docker cannot be run ({error.strerror})"
    if done.returncode:
        return "no Docker engine answers to `docker version`"
    return _IS_COVEY if done.stdout.startswith(b"Covey") else ""
