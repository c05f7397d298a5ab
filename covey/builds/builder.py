"""Builds images with the builder of this machine, buildah or Docker.

Covey builds nothing itself. Both builders take the same flags, and keep their own cache.
"""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from covey.client.localhost import LocalhostForwards
from covey.errors import FailedPrecondition, InvalidArgument
from covey.io.linux import is_linux
from covey.model.names import listed

from .buildah import BaseSource, Buildah, with_auth_file
from .builder_process import STANDARD_INPUT, Build, build_failed, run_builder, tell, work_folder

_CHOICE = "COVEY_BUILDER"
_ENGINE_TIMEOUT_S = 10.0
_IS_COVEY = "docker talks to Covey (`docker build` builds on that manager)"


@dataclass(frozen=True, slots=True)
class Builder:
    """A builder: `buildah` or `docker`, and the environment in which it works.

    `base_layers` collects the diff ids of the images that buildah has built on, by their ids.
    """

    program: str
    environment: Mapping[str, str] = field(repr=False)
    base_layers: dict[str, list[str]] = field(default_factory=dict[str, list[str]])

    def build(
        self,
        build: Build,
        what: str,
        forwards: LocalhostForwards | None,
        *,
        quiet: bool,
        bases: BaseSource | None = None,
    ) -> str:
        """Build an image in the builder's store, and return its id. The builder's output goes to standard error.

        `forwards` are those of a dev cluster. Raises `FailedPrecondition`, which calls the image `what`, if it fails.
        Only buildah asks `bases`.
        """
        environment = {**self.environment, **build.variables}
        with work_folder() as folder:
            if self.program == "buildah":
                buildah = Buildah(build, what, environment, forwards, folder, quiet=quiet, bases=bases)
                image_id = buildah.build()
                self.base_layers.update(buildah.base_layers)
                return image_id
            argv = ["docker", "build", f"--iidfile={folder / 'id'}", *_docker_arguments(build, folder)]
            reads_input = STANDARD_INPUT in (build.context, build.dockerfile)
            if code := run_builder(argv, environment, quiet=quiet, reads_input=reads_input):
                raise build_failed(what, "docker", code)
            return (folder / "id").read_text().strip()

    def export(self, folder: Path, *words: str) -> bytes:
        """Run a command that writes an image, or a part of it, to `folder`. Returns its output."""
        with tempfile.TemporaryFile(dir=folder) as answer:
            if run_builder(
                [self.program, *words], with_auth_file(self.environment, folder), quiet=True, answer=answer
            ):
                raise FailedPrecondition(
                    f"{self.program} failed to export the image to {folder.parent} ($TMPDIR); see its message above"
                )
            answer.seek(0)
            return answer.read()


def _docker_arguments(build: Build, folder: Path) -> list[str]:
    path = build.find_dockerfile()
    if build.dockerfile_text:
        path = str(folder / "Dockerfile")
        Path(path).write_bytes(os.fsencode(build.dockerfile_text))
    if build.pull and build.own_images:
        tell(
            f"Note: no base image is pulled, as Docker would also ask a registry for {listed(build.own_images)}"
        )
    return [
        *(["--pull"] if build.pull and not build.own_images else []),
        *build.arguments(),
        *([f"--file={path}"] if path else []),
        os.path.abspath(build.context) if os.path.isdir(build.context) else build.context,
    ]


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
    if not is_linux():
        remedy = "buildah needs Linux, so install Docker and start it"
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
