"""Gives buildah the stages of a Dockerfile so that it builds what Docker builds.

buildah's cache knows a step by its text, and a COPY also by its files. It overlooks the values of ARGs outside RUN, all
that a RUN mounts, and the configuration of the base image. The name of an ARG is a part of the text, so a step with such
inputs gets `ARG COVEY_KEY_<their digest>=` before it.

Steps read copies of the contexts. `buildah_copies` and `buildah_mounts` rewrite what buildah would read in another way.
Beyond that, `--link` is dropped, WORKDIR creates its folder at once, EXPOSE names single ports, VOLUME goes to the end of
the build, a stage repeats the ARGs of the one that it is built on, and stages that the target does not need are left out.
CMD and ENTRYPOINT name the stage's SHELL, and an ARG wins over an earlier ENV until its stage ends.

A value that cannot be worked out for certain keeps a `$`. A step whose mount or base depends on one is left as it was
written, and gets a random key: it is built without the cache.
A step that would give other files than in Docker is refused.
"""

import hashlib
import json
import os
import posixpath
import re
import uuid
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Protocol

from covey.errors import FailedPrecondition, InvalidArgument, Refused
from covey.io.architecture import architecture
from covey.model.names import listed
from covey.parse.exposed_ports import names_ports, single_ports

from .buildah_copies import PREPARED, PreparedFiles, take_sources, through_stage
from .buildah_health import label_step, split_health_check
from .buildah_mounts import mount_flag, parent_folders, through_links, translated
from .buildah_syntax import (
    ADDS_GIT,
    EXCLUDES,
    GIT_SOURCE,
    KEEPS_START_INTERVAL,
    KEEPS_TARGETS,
    KEEPS_VOLUMES,
    NEWER_BUILDAH,
    OTHER_BUILDER,
    OTHER_BUILDER_ON_MANAGER,
    Version,
    lacking,
)
from .cache_generations import CacheGenerations
from .cache_lock import without_lock
from .contexts import ContextCopy, ignore_rules
from .dockerfile import (
    BuildStep,
    Dockerfile,
    declared,
    expand,
    mount_options,
    read_steps,
    unknown_instructions,
)
from .patterns import has_wildcards, is_within
from .stage_state import StageBase, StageState

_IMAGE_PREFIXES = ("docker-image://", "container-image://", "docker://")
_PORTS_PER_STEP = 5000  # buildah reads lines of up to 64 KiB
_NEEDS_ESCAPE = re.compile(r'[$"\\`\r\n]')
_VARIABLE_NAME = re.compile(r"\$\{?(\w+)")


class BuilderStore(Protocol):
    """What only buildah can say."""

    def image(self, name: str, platform: str) -> StageBase:
        """Return an image, which is pulled if need be."""
        ...

    def stage_id(self, steps: "BuildahSteps", name: str) -> str:
        """Return the id of a stage among those that `steps` has so far; empty in a build without cache."""
        ...


class BuildahSteps:
    """The Dockerfile and the contexts for one build. `add` fills them in.

    `contexts` are paths or addresses by their names in `from=`; the main one has the empty name, and its copy is `main`.
    `warnings` say where the image may not be Docker's, and `lacks` why the build may fail. So it does if the wildcards
    of one of the `wildcard_lines` match nothing. `given` has the steps by the names of their stages, each with the line
    that it comes from, or 0. With `locks_caches`, the build needs `cache_lock`. `covered` are targets of mounts that are
    known to exist in the image.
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
        *,
        for_docker_client: bool = False,
        covered: Collection[str] = (),
    ) -> None:
        self._for_docker_client, self._covered = for_docker_client, covered
        self.other_builder = OTHER_BUILDER_ON_MANAGER if for_docker_client else OTHER_BUILDER
        self._remedies = f"{NEWER_BUILDAH}, or {self.other_builder}"
        self._file, self._store, self._version, self._platform = dockerfile, store, version, platform
        self._named, self._given, self._generations = contexts, arguments, generations
        automatic = _platform_arguments(platform)
        self._globals = automatic | dockerfile.global_arguments({**automatic, **arguments})
        self._lines = [f"# escape={dockerfile.escape}", *map(str, dockerfile.head)]
        self._added = dict[int, StageBase]()
        self._copies = {"": main}
        self._prepared = PreparedFiles(main.path.with_name(f"{main.path.name}-prepared"))
        self.warnings, self.lacks, self.wildcard_lines = list[str](), list[str](), list[str]()
        # `add` refuses those of a stage that is needed. buildah never sees the other stages.
        for steps in (dockerfile.head, *(each.steps for each in dockerfile.stages)):
            self.warnings += unknown_instructions(steps, dockerfile.escape)
        self.lacks += lacking(dockerfile.head, version)
        self.can_use_cache, self.locks_caches = True, False
        self.given = dict[str, tuple[BuildStep, ...]]()

    def text(self) -> str:
        """Return the Dockerfile of the stages that were added."""
        return "\n".join(self._lines) + "\n"

    def contexts(self) -> dict[str, str]:
        """Return the contexts, with the copies in the place of folders."""
        others = {name: each for name, each in self._named.items() if not os.path.isdir(each)}
        others |= {PREPARED: str(self._prepared.path)} if self._prepared.path.exists() else {}
        return others | {name: str(copy.path) for name, copy in self._copies.items()}

    def copied_folders(self) -> dict[str, str]:
        """Return what users call the folders that buildah reads, by their paths."""
        names = {copy.original: name for name, copy in reversed(self._copies.items())}
        return {str(copy.path): names[copy.original] or "." for copy in self._copies.values()}

    def disputed_paths(self) -> list[str]:
        """Return a path of each context for which BuildKit reads `.dockerignore` in another way."""
        return sorted({each.disputed for each in self._copies.values()} - {""})

    def add(self, index: int) -> str:
        """Add the target after the stages that it needs, and return its name. Raises `OSError` if a copy fails."""
        return self._add(index, is_target=True)

    def _add(self, index: int, *, is_target: bool = False) -> str:
        stage = self._file.stages[index]
        is_last_of_name = self._stage_called(stage.name, len(self._file.stages)) == index
        name = stage.name if is_last_of_name else f"covey-{index}"
        if index in self._added:
            return name
        if mistake := next(unknown_instructions(stage.steps, self._file.escape), ""):
            raise InvalidArgument(f"the Dockerfile, {mistake}")
        start, state = self._begin(index)
        is_root = bool(state.has.id) or start.endswith(" scratch")  # other stages follow their parent
        if (
            is_root
            and self._generations
            and (generation := self._generations.of(_beginning(state.has.id, stage.steps)))
        ):
            state.inputs.append(generation)
        inherited, triggers, interval_ns = (
            state.has.argument_steps,
            state.has.triggers,
            state.has.start_interval_ns,
        )
        state.has = replace(state.has, argument_steps=(), triggers=())
        known = len(state.inputs)
        for trigger in read_steps(triggers):
            self._trigger(replace(trigger, line=stage.start.line), state)
        self.can_use_cache &= len(state.inputs) == known  # no key can stand before an ONBUILD step
        steps = list[BuildStep]()
        for step in (*inherited, *stage.steps):
            if step in inherited:  # it does not win over an ENV again
                self._declare(step, state)
            changed = [step] if step in inherited else self._step(step, state)
            if state.inputs:
                digest = hashlib.sha256(ascii(state.inputs).encode()).hexdigest()
                steps.append(BuildStep(step.line, "ARG", rest=f"COVEY_KEY_{digest[:24]}="))
                state.inputs.clear()
            steps += changed
        last = _set_environment(0, state.overridden, state)
        if is_target and state.has.volumes:
            last.append(BuildStep(0, "VOLUME", rest=json.dumps(state.has.volumes, ensure_ascii=False)))
        if self._version < KEEPS_START_INTERVAL and (interval_ns or state.has.start_interval_ns):
            last.append(label_step(state.has.start_interval_ns))
        self._added[index] = replace(state.has, id="")
        self._give(stage.start.line, start, name, *steps, *last)
        self.lacks += lacking(steps, self._version)
        return name

    def _give(self, line: int, start: str, name: str, *steps: BuildStep) -> None:
        self.given[name] = (BuildStep(line, "FROM"), *steps)
        self._lines += (f"{start} AS {name}", *map(str, steps))

    def _image(self, name: str, platform: str, line: int) -> StageBase:
        try:
            return self._store.image(name, platform)
        except Refused as error:
            raise type(error)(f"line {line} of the Dockerfile names {name}: {error}") from error

    def _begin(self, index: int) -> tuple[str, StageState]:
        """Return the FROM of a stage, without its name."""
        start = self._file.stages[index].start
        written = "".join(start.words()[:1])
        name, own = expand(written, self._globals), expand(start.flag("platform"), self._globals)
        platform = (
            "" if own == self._globals["BUILDPLATFORM"] and not self._platform else own or self._platform
        )
        state = StageState(
            index, platform, StageBase(), self._file.escape, inputs=[platform] if platform else []
        )
        if "$" in name:  # it may be any stage, or any image
            for earlier in range(index):
                self._add(earlier, is_target=True)  # so with its volumes
            names = _VARIABLE_NAME.findall(" ".join(str(s) for each in self._file.stages for s in each.steps))
            self.lacks += lacking([start], self._version)
            name, state.has = written, StageBase(unknown=tuple(names))
            state.inputs.append(uuid.uuid4())
        elif (parent := self._stage_called(name, index)) is not None:
            name, state.has = self._add(parent), self._added[parent]
        elif image := self._image_called(name):
            state.has = self._image(image, platform, start.line)
            name = state.has.alias or name
            state.inputs += (state.has.id, *state.has.volumes)  # a cache may have steps that ran with them
            if not state.has.has_history and self._version < (1, 29):
                self.lacks.append(
                    f"support for a base image without history (line {start.line}: {NEWER_BUILDAH})"
                )
        elif name in self._named and os.path.isdir(self._named[name]):
            self.lacks.append(f"FROM with a folder (line {start.line}: COPY it into FROM scratch)")
        return " ".join(("FROM", *([f"--platform={own}"] if own else []), name)), state

    def _trigger(self, step: BuildStep, state: StageState) -> None:
        """Note what an ONBUILD step of the base reads and sets. buildah runs it as it was written."""
        if step.instruction in ("COPY", "ADD"):
            _note_arguments(step, state)
            if context := self._source(step, state)[1]:
                take_sources(step, context, state)
        elif step.instruction == "ARG":
            _refuse_overridden(step, self._declare(step, state))
        elif step.instruction == "VOLUME":
            state.has = replace(state.has, declared_volumes=(*state.has.declared_volumes, *step.words()))
        else:
            self._step(step, state)
        self._check_unchanged(step, state, "it is an ONBUILD step of the base; move it to this stage")
        self.lacks += lacking([step], self._version)

    def _step(self, step: BuildStep, state: StageState) -> list[BuildStep]:
        """Note what a step reads and sets, and return it as buildah gets it."""
        has, values = state.has, state.values()
        if step.instruction == "RUN":
            self._check_volumes(step, state)
            return self._run(step, state)
        if step.instruction == "ARG":
            return [step, *self._override(step, self._declare(step, state), state)]
        _note_arguments(step, state)
        if step.instruction == "ENV":
            found = declared(step, {}, values, state.escape)
            state.has = replace(has, environment={**has.environment, **found})
            state.overridden = {name: each for name, each in state.overridden.items() if name not in found}
        elif step.instruction == "WORKDIR":
            directory = posixpath.join(has.directory, state.expand(step.rest))
            state.has = replace(has, directory=directory, made=(*has.made, partial(is_within, directory)))
            return [step, self._prepared.working_directory(step.line, has.user)]
        elif step.instruction == "USER":
            state.has = replace(has, user=state.expand(step.rest))
        elif step.instruction == "SHELL":
            state.has = replace(has, shell=tuple(step.words()))
        elif step.instruction == "HEALTHCHECK" and self._version < KEEPS_START_INTERVAL:
            step, interval_ns = split_health_check(step)
            state.has = replace(has, start_interval_ns=interval_ns)
        elif step.instruction == "EXPOSE":
            return _exposing(step, state)
        elif step.instruction == "ONBUILD":
            state.has = replace(has, triggers=(*has.triggers, step.rest))
        elif step.instruction == "VOLUME":
            return _postponed(step, state)
        elif step.instruction in ("COPY", "ADD"):
            step, context = self._source(step.without("link"), state)
            steps = self._copy(step, context, state)
            made = (self._prepared.made_by(each, context, state) for each in steps)
            state.has = replace(has, made=(*has.made, *made))
            return steps
        return [_with_shell(step, has.shell)]

    def _declare(self, step: BuildStep, state: StageState) -> dict[str, str]:
        """Note an ARG, and return those of its values that differ from an ENV of the same name."""
        outer = {name: self._globals[name] for name in step.words() if name in self._globals}
        found = declared(step, {**outer, **self._given}, state.values(), state.escape)
        state.arguments |= found
        state.has = replace(state.has, argument_steps=(*state.has.argument_steps, step))
        return {name: each for name, each in found.items() if state.has.environment.get(name, each) != each}

    def _override(self, step: BuildStep, values: Mapping[str, str], state: StageState) -> list[BuildStep]:
        """Return the steps that let an ARG win over an earlier ENV, as in BuildKit. `add` restores the ENV."""
        before = state.has.environment
        plain = {name: each for name, each in values.items() if not _NEEDS_ESCAPE.search(each + before[name])}
        _refuse_overridden(step, values.keys() - plain.keys())
        state.overridden = {name: before[name] for name in plain} | state.overridden
        return _set_environment(step.line, plain, state)

    def _copy(self, step: BuildStep, context: ContextCopy | None, state: StageState) -> list[BuildStep]:
        if context:
            if (steps := self._prepared.steps(step, context, state)) is not None:
                return steps
            take_sources(step, context, state)
        else:
            if any(has_wildcards(state.expand(each)) for each in step.sources()):
                self.wildcard_lines.append(str(step.line))
            own = f"covey-exclude-{len(self._lines)}"
            can_exclude = step.flag("exclude") and self._version >= EXCLUDES
            if can_exclude and (split := through_stage(step, own, state, self._version)):
                self._give(0, "FROM scratch", own, split[0])
                if any(
                    re.match(r"!.*(\*\*|[^/]/+[^/])", state.expand(each))
                    for each in step.flag_values("exclude")
                ):
                    raise _refusal(
                        step,
                        "buildah may miss the files of --exclude=! in an excluded folder of a stage; "
                        f"copy them in a step of their own, or {self.other_builder}",
                    )
                return [split[1]]
        self._check_unchanged(
            step, state, "Covey cannot work out its files; write it without variables and --parents"
        )
        return [step]

    def _source(self, step: BuildStep, state: StageState) -> tuple[BuildStep, ContextCopy | None]:
        """Return a COPY or an ADD with the `--from` that buildah knows, and its context if it reads a folder."""
        name, context = expand(step.flag("from"), {**self._globals, **state.arguments}), None
        if (index := self._stage_called(name, state.index)) is not None:
            name = self._add(index)
        elif not (context := self._context_called(name)) and (image := self._image_called(name)):
            name = self._image(image, state.platform, step.line).alias or name
        flags = (f"--from={name}" if f.startswith("--from=") and "$" not in name else f for f in step.flags)
        if step.instruction == "ADD" and self._version < ADDS_GIT and re.search(GIT_SOURCE, str(step)):
            raise _refusal(
                step,
                "this buildah would download the address, where Docker clones the repository; "
                f"run git clone, {self._remedies}",
            )
        return replace(step, flags=tuple(flags)), context

    def _check_unchanged(self, step: BuildStep, state: StageState, reason: str) -> None:
        """Refuse a step that cannot be rewritten, if buildah may give other files for it."""
        why = f"as {reason}, or {self.other_builder}"
        if step.flag("exclude") and self._version >= EXCLUDES:
            raise _refusal(step, f"buildah may copy what --exclude names, {why}")
        if step.instruction != "RUN" and any(each.expands and "\\" in each.text for each in step.documents()):
            raise _refusal(step, f"buildah may keep the backslashes of the here-document, {why}")
        if step.instruction == "WORKDIR" and state.has.user not in ("", "0", "root"):
            self.warnings.append(f"line {step.line}: buildah may give a new WORKDIR to root, {why}")

    def _run(self, step: BuildStep, state: StageState) -> list[BuildStep]:
        found = [(flag, self._mount(flag, step.line, state)) for flag in step.flags]
        mounts = [options for _, options in found if options]
        before = [
            self._prepared.folder(step.line, each, state.has.user)
            for each in parent_folders(mounts, state.has)
        ]
        changed, links = through_links(mounts, state.has, self._covered)
        if links and self._version < KEEPS_TARGETS:
            mounts, before = changed, [*before, self._prepared.links(step.line, links)]
        others = (flag for flag, options in found if not options)
        flags = (*others, *map(mount_flag, mounts))
        unlocked = tuple(map(without_lock, flags))
        self.locks_caches |= unlocked != flags
        return [*before, replace(step, flags=unlocked)]

    def _mount(self, flag: str, line: int, state: StageState) -> dict[str, str]:
        """Return the options of a mount; nothing for a flag that stays as it is."""
        if not flag.startswith("--mount="):
            return {}
        options = mount_options(state.expand(flag.removeprefix("--mount=")))
        if "$" in "".join((*options, *options.values())):  # it may be anything
            self._copies[""].take("")
            state.inputs.append(uuid.uuid4())
            return {}
        options = translated(options, state.has.directory)
        if options["type"] == "bind":
            name, writes = options.pop("from", ""), bool(options.pop("rw", ""))
            source = self._bound(name, options.get("source", ""), writes, line, state)
            if (context := self._copies.get(source)) and "source" in options:
                for match in (matches := context.find(options["source"], is_literal=True)):
                    options["source"] = match.path or "."
                if context.leads_out(options["source"]):  # 1.28 would mount the host's files
                    raise InvalidArgument(
                        f"the source {options['source']} of a mount points outside the build context; name a path in it"
                    )
                if not matches:  # and run the step without this one
                    raise InvalidArgument(
                        f"line {line} of the Dockerfile mounts {options['source']}, which is not in the build context; "
                        "check the path and .dockerignore"
                    )
            options |= ({"from": source} if source else {}) | ({"rw": "true"} if writes else {})
        elif (index := self._stage_called(options.get("from", ""), state.index)) is not None:
            options["from"] = self._built(index)
        return options

    def _bound(self, name: str, source: str, writes: bool, line: int, state: StageState) -> str:
        """Return the `from=` of a bind mount. What a step may write to is a copy for it alone."""
        own = f"covey-rw-{len(self._copies)}-{len(self._lines)}"
        if context := self._context_called(name):
            context.check_sent(source)
            if writes:
                context = ContextCopy(str(context.original), context.rules, self._new_folder())
                self._copies[name := own] = context
            state.inputs.append(context.digest(context.take(source, is_literal=True)))
            return name
        if (index := self._stage_called(name, state.index)) is not None:
            name = self._built(index)
        elif image := self._image_called(name):
            mounted = self._image(image, state.platform, line)
            name = mounted.alias or name
            state.inputs.append(mounted.id)
        else:
            state.inputs.append(uuid.uuid4())  # only buildah sees what is at an address
            return name
        if writes:
            self._give(0, f"FROM {name}", own)
        return own if writes else name

    def _built(self, index: int) -> str:
        """Return the id of a stage, to mount it by. By its name, 1.28 mounts it without the steps that were cached."""
        name = self._add(index)
        return self._store.stage_id(self, name) or name

    def _check_volumes(self, step: BuildStep, state: StageState) -> None:
        if (volumes := state.has.declared_volumes) and self._version < KEEPS_VOLUMES:
            raise _refusal(
                step,
                f"this buildah would drop what the step changes in the VOLUME {listed(volumes)}; declare that after "
                f"the last RUN, or outside ONBUILD and without variables, {self._remedies}",
            )

    def _stage_called(self, name: str, before: int) -> int | None:
        return self._file.stage_called(name, before, self._named)

    def _context_called(self, name: str) -> ContextCopy | None:
        if name not in self._copies and os.path.isdir(path := self._named.get(name, "")):
            rules = ignore_rules(path, only_dockers=self._for_docker_client)
            self._copies[name] = ContextCopy(path, rules, self._new_folder())
        return self._copies.get(name)

    def _image_called(self, name: str) -> str:
        """Return the image that a name means; empty if it means none."""
        if (context := self._named.get(name)) is None:
            return "" if name == "scratch" or "$" in name else name
        return context.partition("://")[2] if context.startswith(_IMAGE_PREFIXES) else ""

    def _new_folder(self) -> Path:
        main = self._copies[""].path
        return main.with_name(f"{main.name}-{len(self._copies)}")


def _refusal(step: BuildStep, text: str) -> FailedPrecondition:
    return FailedPrecondition(f"the Dockerfile, line {step.line}: {text}")


def _refuse_overridden(step: BuildStep, names: Collection[str]) -> None:
    if names:
        raise _refusal(
            step, f"buildah would use the earlier ENV {min(names)}, and Docker the ARG; rename the ARG"
        )


def _postponed(step: BuildStep, state: StageState) -> list[BuildStep]:
    """Note a VOLUME for the end of the build. Returns it if its paths are not certain, or need escapes."""
    has, paths = state.has, tuple(map(state.expand, step.words()))
    if not all(paths) or not paths or _NEEDS_ESCAPE.search("".join(paths)):
        state.has = replace(has, declared_volumes=(*has.declared_volumes, *paths))
        return [step]
    state.has = replace(has, volumes=(*has.volumes, *paths))
    return []


def _note_arguments(step: BuildStep, state: StageState) -> None:
    used = sorted(state.arguments.keys() & _VARIABLE_NAME.findall(str(step)))
    state.inputs += ((name, state.arguments[name]) for name in used)


def _set_environment(line: int, values: Mapping[str, str], state: StageState) -> list[BuildStep]:
    """Note values that need no escapes, and return the steps that set them."""
    state.has = replace(state.has, environment={**state.has.environment, **values})
    return [BuildStep(line, "ENV", rest=f'{name}="{each}"') for name, each in values.items()]


def _with_shell(step: BuildStep, shell: Sequence[str]) -> BuildStep:
    """Put the SHELL before a CMD or an ENTRYPOINT in the shell form. buildah would always use /bin/sh."""
    if shell and step.instruction in ("CMD", "ENTRYPOINT") and step.rest and step.json_form() is None:
        return replace(step, rest=json.dumps([*shell, step.rest], ensure_ascii=False))
    return step


def _exposing(step: BuildStep, state: StageState) -> list[BuildStep]:
    """Return an EXPOSE with single ports. One that has them already, or is not understood, stays as it is."""
    words = " ".join(map(state.expand, step.words())).split()
    is_plain = all(re.fullmatch(r"[1-9]\d*(/[a-z]+)?", each) for each in words) and len(words) == len(
        step.words()
    )
    if is_plain or not all("$" not in each and names_ports(each) for each in words):
        return [step]
    ports = single_ports(words)
    starts = range(0, len(ports), _PORTS_PER_STEP)
    return [replace(step, rest=" ".join(ports[at : at + _PORTS_PER_STEP])) for at in starts]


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
