"""Gives buildah the stages of a Dockerfile so that it builds what Docker builds.

buildah's cache knows a step by its text, and a COPY also by its files. It overlooks the values of ARGs outside RUN, all
that a RUN mounts, and the configuration of the base image. The name of an ARG is a part of the text, so a step with such
inputs gets `ARG COVEY_KEY_<their digest>=` before it.

Steps read copies of the contexts. Beyond that only plain cases are rewritten: `--link` is dropped, the targets of mounts
become absolute, VOLUME goes to the end of its stage, a stage repeats the ARGs of the one that it is built on, and stages
that the target does not need are left out.

A value that cannot be worked out for certain keeps a `$`. A step whose mount or base depends on one is left as it was
written, and gets a random key: it is built without the cache.
"""

import hashlib
import os
import posixpath
import re
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Protocol

from covey.errors import InvalidArgument
from covey.io.architecture import architecture
from covey.model.names import listed

from .buildah_syntax import ADDS_GIT, GIT_SOURCE, REMEDIES, Version, lacking
from .cache_generations import CacheGenerations
from .contexts import ContextCopy, ignore_rules
from .dockerfile import BuildStep, Dockerfile, declared, doubt, expand, read_steps

_KEEPS_VOLUMES: Version = (1, 37)
_IMAGE_PREFIXES = ("docker-image://", "container-image://", "docker://")
_OPTION_NAMES = {"src": "source", "dst": "target", "destination": "target", "readwrite": "rw"}


@dataclass(frozen=True, slots=True)
class StageBase:
    """What a stage begins with, and what it leaves to those that are built on it. Only an image has an `id`.

    An image that buildah does not know by its name is called by its `alias`.
    """

    id: str = ""
    environment: Mapping[str, str] = field(default_factory=dict[str, str])
    directory: str = "/"
    volumes: tuple[str, ...] = ()
    triggers: tuple[str, ...] = ()
    has_history: bool = True
    argument_steps: tuple[BuildStep, ...] = ()
    alias: str = ""


class BuilderStore(Protocol):
    """What only buildah can say."""

    def image(self, name: str, platform: str) -> StageBase:
        """Return an image, which is pulled if need be."""
        ...

    def stage_id(self, steps: "BuildahSteps", name: str) -> str:
        """Return the id of a stage among those that `steps` has so far; empty in a build without cache."""
        ...


@dataclass(slots=True)
class _StageState:
    """A stage while its steps are gone through. `inputs` are those of the next step that the cache overlooks."""

    index: int
    platform: str
    has: StageBase
    escape: str
    arguments: dict[str, str] = field(default_factory=dict[str, str])
    inputs: list[object] = field(default_factory=list[object])

    def expand(self, word: str) -> str:
        return expand(word, self.values()) + doubt(word, self.escape)

    def values(self) -> dict[str, str]:
        return {**self.arguments, **self.has.environment}


class BuildahSteps:
    """The Dockerfile and the contexts for one build. `add` fills them in.

    `contexts` are paths or addresses by their names in `from=`; the main one has the empty name, and its copy is `main`.
    `warnings` say where the image may not be Docker's, and `lacks` why the build may fail.
    """

    def __init__(
        self,
        dockerfile: Dockerfile,
        main: ContextCopy,
        contexts: Mapping[str, str],
        arguments: Mapping[str, str],
        platform: str,
        store: BuilderStore,
        version: Version,
        generations: CacheGenerations | None = None,
        remedies: str = REMEDIES,
    ) -> None:
        self._remedies = remedies
        self._file, self._store, self._version, self._platform = dockerfile, store, version, platform
        self._named, self._given, self._generations = contexts, arguments, generations
        automatic = _platform_arguments(platform)
        self._globals = automatic | dockerfile.global_arguments({**automatic, **arguments})
        self._lines = [f"# escape={dockerfile.escape}", *map(str, dockerfile.head)]
        self._added = dict[int, StageBase]()
        self._copies = {"": main}
        self.warnings, self.lacks = list[str](), list[str]()
        self.can_use_cache = True

    def text(self) -> str:
        """Return the Dockerfile of the stages that were added."""
        return "\n".join(self._lines) + "\n"

    def contexts(self) -> dict[str, str]:
        """Return the contexts, with the copies in the place of folders."""
        others = {name: each for name, each in self._named.items() if not os.path.isdir(each)}
        return others | {name: str(copy.path) for name, copy in self._copies.items()}

    def add(self, index: int) -> str:
        """Add a stage after those that it needs, and return its name. Raises `OSError` if a file cannot be copied."""
        stage = self._file.stages[index]
        is_last_of_name = self._stage_called(stage.name, len(self._file.stages)) == index
        name = stage.name if is_last_of_name else f"covey-{index}"
        if index in self._added:
            return name
        start, state = self._begin(index)
        is_root = bool(state.has.id) or start.endswith(" scratch")  # other stages follow their parent
        if (
            is_root
            and self._generations
            and (generation := self._generations.of(_beginning(state.has.id, stage.steps)))
        ):
            state.inputs.append(generation)
        inherited, triggers = state.has.argument_steps, state.has.triggers
        state.has = replace(state.has, argument_steps=(), triggers=())
        known = len(state.inputs)
        for trigger in read_steps(triggers):
            self._step(trigger, state)
        self.can_use_cache &= len(state.inputs) == known  # no key can stand before an ONBUILD step
        lines, last = [f"{start} AS {name}"], list[str]()
        for step in (*inherited, *stage.steps):
            changed = self._step(step, state)
            if state.inputs:
                digest = hashlib.sha256(ascii(state.inputs).encode()).hexdigest()
                lines.append(f"ARG COVEY_KEY_{digest[:24]}=")
                state.inputs.clear()
            (last if step.instruction == "VOLUME" and "$" not in step.rest else lines).append(str(changed))
        volumes = (word for step in stage.steps if step.instruction == "VOLUME" for word in step.words())
        self._added[index] = replace(
            state.has, id="", volumes=(*state.has.volumes, *map(state.expand, volumes))
        )
        self._lines += (*lines, *last)
        self.lacks += lacking(stage.steps, self._version)
        return name

    def _begin(self, index: int) -> tuple[str, _StageState]:
        """Return the FROM of a stage, without its name."""
        start = self._file.stages[index].start
        written = "".join(start.words()[:1])
        name, own = expand(written, self._globals), expand(start.flag("platform"), self._globals)
        platform = (
            "" if own == self._globals["BUILDPLATFORM"] and not self._platform else own or self._platform
        )
        state = _StageState(
            index, platform, StageBase(), self._file.escape, inputs=[platform] if platform else []
        )
        if "$" in name:  # it may be any stage, or any image
            for earlier in range(index):
                self.add(earlier)
            name = written
            state.inputs.append(uuid.uuid4())
        elif (parent := self._stage_called(name, index)) is not None:
            name, state.has = self.add(parent), self._added[parent]
        elif image := self._image_called(name):
            state.has = self._store.image(image, platform)
            name = state.has.alias or name
            state.inputs.append(state.has.id)
            if not state.has.has_history and self._version < (1, 29):
                self.lacks.append(f"support for a base image without history (line {start.line})")
        elif name in self._named and os.path.isdir(self._named[name]):
            self.lacks.append(f"FROM with a folder (line {start.line})")
        return " ".join(("FROM", *([f"--platform={own}"] if own else []), name)), state

    def _step(self, step: BuildStep, state: _StageState) -> BuildStep:
        """Note what a step reads and sets, and return it as buildah gets it."""
        has, values = state.has, state.values()
        if step.instruction == "RUN":
            self._warn_of_volumes(step, state)
            return replace(step, flags=tuple(self._mount(flag, state) for flag in step.flags))
        if step.instruction == "ARG":
            outer = {name: self._globals[name] for name in step.words() if name in self._globals}
            found = declared(step, {**outer, **self._given}, values, state.escape)
            state.arguments |= found
            # Docker's builders differ in whether an ARG wins over an earlier ENV.
            both = {k: f"$({v},{values[k]})" for k, v in found.items() if has.environment.get(k, v) != v}
            state.has = replace(
                has, environment={**has.environment, **both}, argument_steps=(*has.argument_steps, step)
            )
            return step
        used = sorted(state.arguments.keys() & re.findall(r"\$\{?(\w+)", str(step)))
        state.inputs += ((name, state.arguments[name]) for name in used)
        if step.instruction == "ENV":
            state.has = replace(
                has, environment={**has.environment, **declared(step, {}, values, state.escape)}
            )
        elif step.instruction == "WORKDIR":
            state.has = replace(has, directory=posixpath.join(has.directory, state.expand(step.rest)))
        elif step.instruction == "ONBUILD":
            state.has = replace(has, triggers=(*has.triggers, step.rest))
        elif step.instruction == "VOLUME" and "$" in step.rest:
            state.has = replace(has, volumes=(*has.volumes, *map(state.expand, step.words())))
        elif step.instruction in ("COPY", "ADD"):
            return self._copy(step, state)
        return step

    def _copy(self, step: BuildStep, state: _StageState) -> BuildStep:
        flags = [each for each in step.flags if each.partition("=")[0] != "--link"]
        name = expand(step.flag("from"), {**self._globals, **state.arguments})
        if (index := self._stage_called(name, state.index)) is not None:
            flags = [f"--from={self.add(index)}" if each.startswith("--from=") else each for each in flags]
        elif context := self._context_called(name):
            for source in map(state.expand, step.words()[:-1]):
                context.take("" if "$" in source else source)
        elif (image := self._image_called(name)) and (
            alias := self._store.image(image, state.platform).alias
        ):
            flags = [f"--from={alias}" if each.startswith("--from=") else each for each in flags]
        if step.instruction == "ADD" and self._version < ADDS_GIT and re.search(GIT_SOURCE, str(step)):
            self.warnings.append(
                f"line {step.line}: this buildah downloads the address, where Docker clones the repository; "
                f"{self._remedies}"
            )
        return replace(step, flags=tuple(flags))

    def _mount(self, flag: str, state: _StageState) -> str:
        if not flag.startswith("--mount="):
            return flag
        pairs = (each.partition("=") for each in state.expand(flag.removeprefix("--mount=")).split(","))
        options = {"type": "bind"} | {_OPTION_NAMES.get(key, key): value for key, _, value in pairs}
        if "$" in "".join((*options, *options.values())):  # it may be anything
            self._copies[""].take("")
            state.inputs.append(uuid.uuid4())
            return flag
        if "target" in options and "$" not in state.has.directory:
            options["target"] = posixpath.normpath(posixpath.join(state.has.directory, options["target"]))
        if options["type"] == "bind":
            writes = options.pop("rw", "false") != "false"
            writes |= "false" in (options.pop("ro", ""), options.pop("readonly", ""))
            source = self._bound(options.pop("from", ""), options.get("source", ""), writes, state)
            options |= ({"from": source} if source else {}) | ({"rw": ""} if writes else {})
        elif (index := self._stage_called(options.get("from", ""), state.index)) is not None:
            options["from"] = self._built(index)
        text = ",".join(f"{key}={value}" if value else key for key, value in options.items())
        return f'--mount="{text}"' if " " in text else f"--mount={text}"

    def _bound(self, name: str, source: str, writes: bool, state: _StageState) -> str:
        """Return the `from=` of a bind mount. What a step may write to is a copy for it alone."""
        own = f"covey-rw-{len(self._copies)}-{len(self._lines)}"
        if context := self._context_called(name):
            if writes:
                context = ContextCopy(str(context.original), context.rules, self._new_folder())
                self._copies[name := own] = context
            state.inputs.append(context.digest(context.take(source)))
            if context.leads_out(source):  # 1.28 would mount the host's files
                raise InvalidArgument(
                    f"the source {source} of a mount points outside the build context; name a path in it"
                )
            return name
        if (index := self._stage_called(name, state.index)) is not None:
            name = self._built(index)
        elif image := self._image_called(name):
            mounted = self._store.image(image, state.platform)
            name = mounted.alias or name
            state.inputs.append(mounted.id)
        else:
            state.inputs.append(uuid.uuid4())  # only buildah sees what is at an address
            return name
        if writes:
            self._lines.append(f"FROM {name} AS {own}")
        return own if writes else name

    def _built(self, index: int) -> str:
        """Return the id of a stage, to mount it by. By its name, 1.28 mounts it without the steps that were cached."""
        name = self.add(index)
        return self._store.stage_id(self, name) or name

    def _warn_of_volumes(self, step: BuildStep, state: _StageState) -> None:
        if state.has.volumes and self._version < _KEEPS_VOLUMES:
            self.warnings.append(
                f"line {step.line}: this buildah drops what RUN steps change in the VOLUME {listed(state.has.volumes)}, "
                f"and Docker keeps it; if they change something there, {self._remedies}"
            )
            state.has = replace(state.has, volumes=())  # once is enough

    def _stage_called(self, name: str, before: int) -> int | None:
        return self._file.stage_called(name, before, self._named)

    def _context_called(self, name: str) -> ContextCopy | None:
        if name not in self._copies and os.path.isdir(path := self._named.get(name, "")):
            self._copies[name] = ContextCopy(path, ignore_rules(path), self._new_folder())
        return self._copies.get(name)

    def _image_called(self, name: str) -> str:
        """Return the image that a name means; empty if it means none."""
        if (context := self._named.get(name)) is None:
            return "" if name == "scratch" or "$" in name else name
        return context.partition("://")[2] if context.startswith(_IMAGE_PREFIXES) else ""

    def _new_folder(self) -> Path:
        return self._copies[""].path.with_name(f"context-{len(self._copies)}")


def _beginning(base_id: str, steps: Sequence[BuildStep]) -> str:
    """Describe a stage up to the first step that may download something, so that later edits keep its generation."""
    last = next((at for at, step in enumerate(steps) if step.instruction in ("RUN", "ADD")), len(steps))
    return ascii([base_id, *map(str, steps[: last + 1])])


def _platform_arguments(platform: str) -> dict[str, str]:
    """Return the ARGs that builders set themselves."""
    machine = architecture()
    own, found = "linux/arm/v7" if machine == "arm" else f"linux/{machine}", dict[str, str]()
    for prefix, value in (("BUILD", own), ("TARGET", platform or own)):
        system, processor, variant, *_ = f"{value}//".split("/")
        parts = {"PLATFORM": value, "OS": system, "ARCH": processor, "VARIANT": variant}
        found |= {prefix + name: each for name, each in parts.items()}
    return found
