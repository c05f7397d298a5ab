"""Runs buildah so that it builds as Docker does. `buildah_steps` says what that takes.

`FROM` and `--from` look in the cluster, then in buildah's store, then in the registry. `--pull` skips the store, and
the cluster only for a name with a registry host or the name that is being built. `FROM team/base` means Docker Hub,
unless the machine sets `unqualified-search-registries`. Layers that the cluster lacks are written to `TMPDIR`, or to
/var/tmp.

The image still differs from BuildKit's in these cases, with buildah 1.28 (Debian 12) and 1.39 (Debian 13):

* 1.28 removes a path that `RUN --mount` covers. That is prevented, but a stage that is only copied from can lose a path
  that a step or the base has created, except usual ones such as /tmp.
* After `ONBUILD WORKDIR` in the base, a new folder may belong to root instead of the `USER`. There is a warning.
* `RUN --mount` in a folder that does not exist leaves the empty folder. It belongs to the step's `USER`, or to root in
  system folders such as /etc.
* `COPY` of a file onto a symbolic link replaces the link. BuildKit overwrites the link's target.
* `COPY` of a folder whose subfolder is a symbolic link in the image, such as /lib, succeeds. BuildKit refuses it.
* `COPY --parents` into folders that exist gives them the owner of the step.
* With several files for a target without a final `/`, the target becomes a folder, or the build fails.
* buildah fetches a context that is a URL itself, so nothing is adapted or cached. Mounts show ignored files. 1.28 then
  drops what `RUN` changes in a `VOLUME`, and can hang on a step with two caches that have `sharing=locked`.
"""

import json
import os
import re
import resource
import shutil
import sys
import tarfile
import tempfile
import tomllib
from collections.abc import Callable, Collection, Mapping
from contextlib import nullcontext, redirect_stderr, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from covey.client.localhost import LocalhostForwards
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.names import listed
from covey.model.placement.constraint import architecture
from covey.parse.build_options import familiar_name, is_remote

from .buildah_health import start_interval_of
from .buildah_mounts import LINK_PREFIX
from .buildah_output import DONE_LINE, BuildahOutput
from .buildah_removals import mount_targets, removed_targets
from .buildah_steps import BuildahSteps
from .buildah_syntax import KEEPS_TARGETS, KEEPS_VOLUMES, OTHER_BUILDER, Version, lacking
from .buildah_volumes import without_volumes
from .builder_process import STANDARD_INPUT, Build, build_failed, run_builder, tell
from .cache_generations import CacheGenerations
from .cache_lock import cache_lock
from .contexts import ContextCopy, ignore_rules
from .dockerfile import BuildStep, Dockerfile, parse
from .stage_state import StageBase

SETTINGS_VARIABLE = "CONTAINERS_REGISTRIES_CONF"
_INSPECT = ("inspect", "--type=image", "--")
_OPEN_FILES = 1_048_576
_SEARCH = "unqualified-search-registries"


@dataclass(frozen=True, slots=True)
class BaseRequest:
    """An image that a Dockerfile names. It `is_replaced` if the built image gets its name."""

    name: str
    platform: str = ""
    pull: bool = False
    is_replaced: bool = False


BaseSource = Callable[["Buildah", BaseRequest], str]
"""Puts an image into buildah's store, and returns its id; nothing if buildah is to look for it itself."""


class Buildah:
    """One build by buildah, whose files are in `folder`. Errors call the image `what`."""

    def __init__(
        self,
        build: Build,
        what: str,
        environment: Mapping[str, str],
        forwards: LocalhostForwards | None,
        folder: Path,
        *,
        quiet: bool,
        bases: BaseSource | None = None,
    ) -> None:
        self._bases = bases
        self._build, self._what, self._folder, self._quiet = build, what, folder, quiet
        self._environment = with_auth_file(environment, folder)
        if settings := registry_settings(environment, forwards):
            self._environment[SETTINGS_VARIABLE] = self._write("registries.conf", settings)
        self._images, self._stage_ids = dict[tuple[str, str], StageBase](), dict[str, str]()
        self._inspected = dict[str, str]()  # by id
        self._version, self._lock_file, self._output = "", folder / "lock", BuildahOutput(parse(""))
        self._version_number: Version = (0, 0)
        self._generations = CacheGenerations(folder, renews=False)

    def build(self) -> str:
        """Build the image, and return its id."""
        if is_remote(self._build.context):
            return self._build_remote()
        if self._build.context == STANDARD_INPUT:
            self._build = self._unpacked()
        dockerfile = parse(self._build.read_dockerfile())
        index = dockerfile.target("".join(self._build.values("target")))
        self._build, dockerfile = _with_labels_as_steps(self._build, dockerfile, index)
        info = json.loads(self._ask("info", "-d"))  # which adds the version
        found = re.search(r"(\d+)\.(\d+)\S*", info["debug"]["buildah version"])
        self._version, version = (found[0], (int(found[1]), int(found[2]))) if found else ("", (0, 0))
        store = info["store"]
        self._version_number, self._output = version, BuildahOutput(dockerfile)
        self._lock_file = Path(store["GraphRoot"], "covey-caches.lock")
        self._generations = CacheGenerations(
            Path(store["GraphRoot"], "covey-generations"), renews=bool(self._build.flags.get("no_cache"))
        )
        covered = set[str]()
        while True:
            steps, target = self._steps(dockerfile, index, covered)
            for each in () if covered else steps.warnings:
                tell(f"Warning: the Dockerfile of {self._what}, {each}")
            image_id = self._build_stage(self._build, steps, target)
            if not (removed := self._removed(store, image_id.removeprefix("sha256:"), steps) - covered):
                self._generations.save()
                return image_id
            covered |= removed
            self._output = BuildahOutput(dockerfile)
            if not self._quiet:
                tell(
                    f"Note: building again, as this buildah has removed {listed(sorted(removed), 20)} after a mount"
                )

    def _steps(
        self, dockerfile: Dockerfile, index: int, covered: Collection[str]
    ) -> tuple[BuildahSteps, str]:
        """Return what buildah gets, and its name for the target."""
        build, path = self._build, self._build.find_dockerfile()
        try:
            rules = ignore_rules(
                build.context, "" if path == STANDARD_INPUT else path, only_dockers=build.for_docker_client
            )
            copy = self._folder / f"context{len(covered) or ''}"
            steps = BuildahSteps(
                dockerfile,
                ContextCopy(build.context, rules, copy, build.named_paths),
                build.contexts(),
                build.build_arguments(self._environment),
                "".join(build.values("platform")),
                self,
                self._version_number,
                self._generations,
                for_docker_client=build.for_docker_client,
                covered=covered,
            )
            target = steps.add(index)
        except OSError as error:
            raise FailedPrecondition(
                f"cannot copy {error.filename or build.context} for the build of {self._what}: {error.strerror}; add "
                "it to .dockerignore if the image does not need it, or set TMPDIR if the disk is full"
            ) from error
        if disputed := steps.disputed_paths():
            raise InvalidArgument(
                f"in the .dockerignore of {self._what}, the last line that matches {listed(disputed)} names a folder "
                "above it. Builders differ on such a line; end it with /** if you mean it, or remove it"
            )
        return steps, target

    def _removed(self, store: Mapping[str, Any], image_id: str, steps: BuildahSteps) -> set[str]:
        """Return the targets of mounts that buildah has removed from an image; all of them if that is not known."""
        own = {each for each in mount_targets(steps.text()) if not each.startswith(f"/{LINK_PREFIX}")}
        if not own or self._version_number >= KEEPS_TARGETS:
            return set()
        history = self._described(image_id)["history"]
        try:
            return own.intersection(removed_targets(store, image_id, history))
        except OSError:
            return own

    def image(self, name: str, platform: str) -> StageBase:
        """Return an image of buildah's store, which is pulled if it is missing or the build says so."""
        if (name, platform) not in self._images:
            is_own = familiar_name(name) in self._build.own_images
            pulls = self._build.pull and not is_own
            options = [f"--policy={'always' if pulls else 'missing'}"]
            options += [f"--platform={platform}"] if platform and not is_own else []  # it asks a registry
            wanted = BaseRequest(name, platform, pulls, familiar_name(name) in self._build.names)
            given = self._bases(self, wanted) if self._bases and not is_own else ""
            # buildah asks the registry for a name with a platform, whatever the policy. An id avoids that.
            if platform and not (given or pulls or is_own):
                given = self._stored(name, platform)
            image_id = given or self._pull(name, options)
            described = self._described(image_id)
            config = {key: value for key, value in (described.get("config") or {}).items() if value}
            volumes = tuple(config.get("Volumes", ())) if self._version_number < KEEPS_VOLUMES else ()
            self._images[name, platform] = StageBase(
                image_id,
                {key: value for key, _, value in (each.partition("=") for each in config.get("Env", ()))},
                config.get("WorkingDir", "/"),
                volumes,
                tuple(config.get("OnBuild", ())),
                has_history=bool(described.get("history")),
                alias=self._twin(described) if volumes else image_id if given or platform else "",
                user=config.get("User", ""),
                shell=tuple(config.get("Shell", ())),
                start_interval_ns=start_interval_of(config),
            )
        return self._images[name, platform]

    def _described(self, image_id: str) -> dict[str, Any]:
        answer = self._inspected.get(image_id) or self._ask(*_INSPECT, image_id)
        self._inspected[image_id] = answer
        return dict(json.loads(json.loads(answer)["Config"]))

    def _stored(self, name: str, platform: str) -> str:
        """Return the id of the store's image of a name, if there is one and it is for this platform."""
        if not (answer := self._try("pull", "--quiet", "--policy=never", "--", name)):
            return ""
        has = self._described(image_id := answer.split()[-1])
        system, _, rest = platform.partition("/")
        machine, _, variant = rest.partition("/")
        wanted = (system, architecture(machine), variant or has.get("variant"))
        default = "v8" if variant and wanted[1] == "arm64" else None
        found = (has.get("os"), has.get("architecture"), has.get("variant") or default)
        return image_id if found == wanted else ""

    def _twin(self, described: Mapping[str, Any]) -> str:
        """Return the id of an image like the described one, but without volumes."""
        image_id, archive = without_volumes(described)
        if self.has(image_id):
            return image_id
        (self._folder / "twin.tar").write_bytes(archive)
        return self.load(self._folder / "twin.tar")

    def _pull(self, name: str, options: list[str]) -> str:
        failure = FailedPrecondition(
            "buildah cannot pull it, as it says above; check the name and your login"
        )
        return self._ask("pull", *options, "--", name, failure=failure).split()[-1]

    @property
    def base_layers(self) -> dict[str, list[str]]:
        """The diff ids of the images that the Dockerfile has named so far, by their ids."""
        ids = (each.id for each in self._images.values())
        return {f"sha256:{each}": self._described(each)["rootfs"].get("diff_ids") or [] for each in ids}

    def has(self, image_id: str) -> bool:
        """Return whether an image is in buildah's store."""
        self._inspected[image_id] = self._try(*_INSPECT, image_id)
        return bool(self._inspected[image_id])

    def load(self, archive: Path) -> str:
        """Put the image of an archive into buildah's store, and return its id."""
        return self._ask("pull", "--quiet", f"docker-archive:{archive}").split()[-1]

    def stage_id(self, steps: BuildahSteps, name: str) -> str:
        """Build a stage that a step mounts, unless no cache is used."""
        if name not in self._stage_ids and not self._build.flags.get("no_cache"):
            alone = replace(self._build, names=())
            self._stage_ids[name] = self._build_stage(alone, steps, name).removeprefix("sha256:")
        return self._stage_ids.get(name, "")

    def _build_stage(self, build: Build, steps: BuildahSteps, target: str) -> str:
        contexts = steps.contexts()
        others = tuple(f"{name}={path}" for name, path in contexts.items() if name)
        flags = {**build.flags, "target": target, "build_context": others}
        build = replace(build, flags=flags if steps.can_use_cache else flags | {"no_cache": True})
        options = [
            f"--file={self._write('Dockerfile', steps.text())}",
            f"--ignorefile={self._write('ignore', '')}",  # the copies have only what is not ignored
        ]
        # `image` has pulled what it should. By default, buildah would take newer images behind its back.
        if not build.pull or build.own_images:
            options += self._pull_option("missing")
        if build.secrets_of:
            triggers = (each for image in self._images.values() for each in image.triggers)
            options += [f"--secret={each}" for each in build.secrets_of("\n".join((steps.text(), *triggers)))]
        # With a log file, standard error has only the error with which buildah ends.
        argv = [*self._build_command(), "--logfile=/dev/stdout", *build.arguments(), *options, contexts[""]]
        self._output.begin(steps.given, steps.copied_folders())
        lock = cache_lock(self._lock_file) if steps.locks_caches else nullcontext()
        with lock, tempfile.TemporaryFile(dir=self._folder) as errors:
            code = run_builder(
                argv, self._environment, quiet=self._quiet, answer=errors, translation=self._output
            )
            errors.seek(0)
            said = errors.read().decode(errors="replace")
        if missing := self._output.missing_mount:
            self._generations.discard()
            raise FailedPrecondition(
                f"the build of {self._what} failed, so nothing was changed in the cluster; line {missing.step.line} of "
                "the Dockerfile mounts a source that does not exist; check the path"
            )
        if code:
            raise self._failure(steps, code, said)
        if build.for_docker_client:
            tell(DONE_LINE)
        if said and not self._quiet:
            tell(said.rstrip())
        return (self._folder / "id").read_text().strip()

    def _failure(self, steps: BuildahSteps, code: int, said: str) -> FailedPrecondition:
        reason, has_exited = self._output.failure(
            said if said.strip() else f"buildah exited with code {code}"
        )
        step, remedy = self._output.current and self._output.current.step, ""
        # A command that ran is not to be blamed on the syntax of other steps.
        if lacks := lacking([step], self._version_number) if step and has_exited else steps.lacks:
            remedy = f"; buildah {self._version} lacks {listed(lacks, 20)}; or else {steps.other_builder}"
        elif step and str(step.line) in steps.wildcard_lines:
            remedy = f"; if a wildcard matched nothing, which only Docker allows, remove it, or {steps.other_builder}"
        return FailedPrecondition(
            f"the build of {self._what} failed, so nothing was changed in the cluster; {reason}{remedy}"
        )

    def _build_remote(self) -> str:
        """Build a context that buildah fetches. Nothing here sees its steps, so none is taken from the cache."""
        build = replace(self._build, flags={**self._build.flags, "no_cache": True})
        text, path = build.read_dockerfile(), build.dockerfile
        path = self._write("Dockerfile", text) if text else path
        tell(
            f"Note: buildah fetches {build.context} itself, so its cache is not used, and mounts also show the "
            "files that .dockerignore names; to avoid both, build from a folder"
        )
        options = [f"--file={path}"] if path else []
        options += self._pull_option("always" if build.pull else "missing")
        remedy = f"fix the build error above; if the builder does not support the syntax, {OTHER_BUILDER}"
        argv = [*self._build_command(), *build.arguments(), *options, build.context]
        if code := run_builder(argv, self._environment, quiet=self._quiet):
            raise build_failed(self._what, "buildah", code, remedy)
        return (self._folder / "id").read_text().strip()

    def _pull_option(self, policy: str) -> list[str]:
        """Return the option for a policy, unless the build has its own: buildah refuses two."""
        return [] if self._build.flags.get("pull_never") else [f"--pull={policy}"]

    def _build_command(self) -> list[str]:
        # As Docker: a cache of layers, and the format that has HEALTHCHECK and SHELL.
        argv = ["buildah", "build", "--layers", "--format=docker", f"--iidfile={self._folder / 'id'}"]
        # Without --force-rm, each failed build leaves a container, whose images cannot be pruned.
        return [*argv, "--force-rm", "--identity-label=false", *self._step_options()]

    def _step_options(self) -> list[str]:
        """Return the options that let RUN steps do what they can in Docker."""
        network = "".join(self._build.values("network")) or "default"
        options = ["--cap-add=AUDIT_WRITE,MKNOD", f"--ulimit=nofile={_open_files_max()}"]
        if (
            network != "default"
        ):  # by default a step may be in the host's network, whose traffic it must not read
            options.append("--cap-add=NET_RAW")
        elif self._build.for_docker_client:
            options.append("--network=host")  # buildah's bridge would leave firewall rules after a kill
        if network in ("default", "host"):
            options.append("--uts=host")  # steps get the host's /etc/hosts, which has only the host's name
        if network == "none":  # buildah 1.28 then writes no /etc/hosts
            pairs = (
                re.split("[:=]", each, maxsplit=1)
                for each in ("localhost:127.0.0.1", *self._build.values("add_host"))
            )
            hosts = self._write("hosts", "".join(f"{each[-1]} {each[0]}\n" for each in pairs))
            os.chmod(hosts, 0o644)
            options.append(f"--volume={hosts}:/etc/hosts")
        return options

    def _unpacked(self) -> Build:
        """Return the build with a folder for standard input, which is an archive or a Dockerfile."""
        received, context = self._folder / "input", self._folder / "unpacked"
        with received.open("wb") as file:
            shutil.copyfileobj(sys.stdin.buffer, file)
        context.mkdir()
        if not tarfile.is_tarfile(received):
            return replace(self._build, context=str(context), dockerfile=str(received))
        argv = ["tar", "-xpf", str(received), "--no-same-owner", "-C", str(context)]
        if run_builder(argv, self._environment, quiet=True):
            raise InvalidArgument("the archive on standard input cannot be unpacked; see tar's error above")
        named = self._build.dockerfile
        return replace(self._build, context=str(context), dockerfile=named and str(context / named))

    def _ask(self, *words: str, failure: FailedPrecondition | None = None) -> str:
        with tempfile.TemporaryFile(dir=self._folder) as answer:
            if code := run_builder(["buildah", *words], self._environment, quiet=self._quiet, answer=answer):
                raise failure or build_failed(self._what, "buildah", code)
            answer.seek(0)
            return answer.read().decode()

    def _try(self, *words: str) -> str:
        """Ask about an image that may be missing; then return nothing. If more is wrong, fetching it says so."""
        with (
            tempfile.TemporaryFile(dir=self._folder) as answer,
            open(os.devnull, "w") as unheard,
            redirect_stderr(unheard),
        ):
            if run_builder(["buildah", *words], self._environment, quiet=False, answer=answer):
                return ""
            answer.seek(0)
            return answer.read().decode()

    def _write(self, name: str, text: str) -> str:
        (self._folder / name).write_bytes(os.fsencode(text))
        return str(self._folder / name)


def _open_files_max() -> int:
    """Return how many files a step may open. If buildah cannot have `_OPEN_FILES`, it would allow only 1,024."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(ValueError):  # only with CAP_SYS_RESOURCE
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, max(hard, _OPEN_FILES)))
    return min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], _OPEN_FILES)


def _with_labels_as_steps(build: Build, dockerfile: Dockerfile, target: int) -> tuple[Build, Dockerfile]:
    """Set the labels of `--label` by a last step. buildah would put them into its cache, and so into later builds."""
    values, labels = dict[str, str](), list[str]()
    for at, (key, _, value) in enumerate(each.partition("=") for each in build.values("label")):
        values |= {f"COVEY_LABEL_{at}": key, f"COVEY_VALUE_{at}": value}  # as arguments, they need no quoting
        labels.append(f'"$COVEY_LABEL_{at}"="$COVEY_VALUE_{at}"')
    if not labels:
        return build, dockerfile
    stages = list(dockerfile.stages)
    added = (
        *(BuildStep(0, "ARG", rest=name) for name in values),
        BuildStep(0, "LABEL", rest=" ".join(labels)),
    )
    stages[target] = replace(stages[target], steps=(*stages[target].steps, *added))
    arguments = (*build.values("build_arg"), *(f"{name}={value}" for name, value in values.items()))
    flags = {**build.flags, "label": (), "build_arg": arguments}
    return replace(build, flags=flags), replace(dockerfile, stages=tuple(stages))


def with_auth_file(environment: Mapping[str, str], folder: Path) -> dict[str, str]:
    """Replace a missing file of logins by an empty one in `folder`. To Docker it means no logins; buildah would fail."""
    of_docker = environment.get("DOCKER_CONFIG")
    path = environment.get("REGISTRY_AUTH_FILE") or (of_docker and os.path.join(of_docker, "config.json"))
    if not path or os.path.exists(path):
        return dict(environment)
    (folder / "auth.json").write_text("{}")
    return {**environment, "REGISTRY_AUTH_FILE": str(folder / "auth.json")}


def registry_settings(environment: Mapping[str, str], forwards: LocalhostForwards | None) -> str | None:
    """Return this machine's `registries.conf` with two additions; None if it is better left as it is.

    `FROM team/base` is on Docker Hub, unless the machine says where to search: Debian does not. And the registry of a dev
    cluster is where that cluster forwards it. buildah reads `registries.conf.d` afterwards, so those files win.
    """
    of_user = Path(environment.get("HOME", "/"), ".config/containers/registries.conf")
    paths = (environment.get(SETTINGS_VARIABLE), of_user, "/etc/containers/registries.conf")
    try:
        text = next((Path(path).read_text() for path in paths if path and Path(path).exists()), "")
        settings = tomllib.loads(text)
    except (OSError, ValueError):
        return None  # buildah will say what is wrong with it
    if "registries" in settings:
        return None  # the first format, which cannot be mixed with today's
    if _SEARCH not in settings:
        text = f'{_SEARCH} = ["docker.io"]\n{text}'
    if forwards:
        where = f'prefix = "{forwards.registry}"\nlocation = "127.0.0.1:{forwards.registry_port}"'
        # Of entries for one prefix, the first counts.
        before, header, others = text.partition("\n[[registry]]")
        text = f"{before}\n[[registry]]\n{where}\ninsecure = true\n{header}{others}"
    return text
