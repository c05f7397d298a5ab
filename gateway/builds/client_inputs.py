"""What a worker asks a client of BuildKit's protocol for, when it needs it: files, secrets and logins."""

import os
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import IO, Any

import msgspec

from covey import limits
from covey.builds.builder_process import Build
from covey.builds.dockerfile import mount_options, parse
from covey.builds.named_paths import named_paths
from covey.builds.patterns import name_pattern
from covey.errors import InvalidArgument, Unavailable
from covey.io.syscalls import memfd_create
from covey.io.text_files import decode_text, read_bytes
from covey.io.trees import remove_tree
from covey.model.specs import RegistryAuth
from covey.parse.build_options import familiar_name

from .context import check_inside, find_dockerfile, unpack_folder
from .job import (
    LOCAL,
    PIECE_HEADER,
    AskAgent,
    AskFolder,
    AskLogin,
    AskSecret,
    AskUpload,
    BuildOptions,
    ClientQuestion,
)

_IGNORE_FILE = ".dockerignore"
_MOUNT = re.compile(r"""--mount=((?:"[^"]*"|\S)+)""")


class ClientInputs:
    """Asks the gateway on `connection`, and keeps the files in `work`."""

    def __init__(self, connection: IO[bytes], options: BuildOptions, work: Path) -> None:
        assert options.session is not None
        self._connection, self._options, self._session, self._work = (
            connection,
            options,
            options.session,
            work,
        )
        self._secrets = dict[str, str]()

    def complete(self, build: Build, *, whole: bool) -> Build:
        """Return a build with its files. Unless `whole`, its context has only what the Dockerfile names."""
        if self._work.exists():
            remove_tree(self._work)
        self._work.mkdir()
        context, paths = self._work / "context", None
        if self._session.upload:
            unpack_folder(self._ask(AskUpload("build context", self._session.upload)), context)
        dockerfile = self._dockerfile(context)
        text = decode_text(
            read_bytes(dockerfile, limits.build_file_bytes_max), dockerfile.name, "surrogateescape"
        )
        contexts = self._contexts(text)
        if not self._session.upload:
            target = "".join(build.values("target"))
            paths = None if whole else named_paths(text, self._options.arguments, target, contexts)
            self._receive("context", "build context", context, paths, Path(f"{dockerfile}{_IGNORE_FILE}"))
            if any(may_lack_target(context, each) for each in paths or ()):
                return self.complete(build, whole=True)
        flags = {**build.flags, "build_context": tuple(f"{name}={each}" for name, each in contexts.items())}
        return replace(
            build,
            context=str(context),
            dockerfile=str(dockerfile),
            flags=flags,
            named_paths=paths,
            secrets_of=self._secrets_of,
        )

    def login(self, registry: str) -> RegistryAuth | None:
        """Return the client's login for a registry."""
        found: RegistryAuth | None = self._value(AskLogin(registry), RegistryAuth | None)
        return found

    def _dockerfile(self, context: Path) -> Path:
        name = self._options.dockerfile or "Dockerfile"
        if self._session.upload:
            check_inside(context, _IGNORE_FILE)
        if not self._session.has_dockerfile:
            return find_dockerfile(context, name)
        names = (name, f"{name}{_IGNORE_FILE}", *(["dockerfile"] if name == "Dockerfile" else []))
        names += (f"{name}.rego",) if self._session.has_policy else ()
        patterns = tuple(re.sub(r"[*?[]", r"[\g<0>]", each) for each in names)
        question = AskFolder(f"build definition from {name}", "dockerfile", patterns)
        unpack_folder(self._ask(question), self._work / "dockerfile")
        if self._session.has_policy and os.path.lexists(self._work / "dockerfile" / f"{name}.rego"):
            raise InvalidArgument(
                f"policies for the sources of a build, such as {name}.rego, are not supported by Covey; build on a "
                "machine that has BuildKit, or without the policy: --policy disabled=true"
            )
        return find_dockerfile(self._work / "dockerfile", name)

    def _contexts(self, text: str) -> dict[str, str]:
        """Receive the other contexts. One that is named for an image also stands for the other spellings of that name."""
        found = dict(self._session.contexts)
        for at, (name, source) in enumerate(self._session.contexts.items()):
            if source.startswith(LOCAL):
                found[name] = str(folder := self._work / f"context-{at}")
                self._receive(source.removeprefix(LOCAL), f"context {name}", folder, None)
        by_image = {familiar_name(name): source for name, source in found.items() if familiar_name(name)}
        used = parse(text).sources(self._options.arguments) - {"scratch"}
        return {
            name: by_image[familiar_name(name)] for name in used if familiar_name(name) in by_image
        } | found

    def _receive(
        self, name: str, what: str, folder: Path, paths: Sequence[str] | None, ignore_file: Path | None = None
    ) -> None:
        """Receive these paths of a folder, or all. `ignore_file` takes the place of the folder's own, if it exists."""
        if paths is not None and not paths:
            return folder.mkdir()
        if ignore_file is None or not ignore_file.is_file():
            beside = folder.with_suffix(".ignore")
            unpack_folder(self._ask(AskFolder(_IGNORE_FILE, name, (_IGNORE_FILE,))), beside)
            ignore_file = check_inside(beside, _IGNORE_FILE)
        data = read_bytes(ignore_file, limits.build_file_bytes_max) if ignore_file.is_file() else b""
        ignored = ignore_patterns(decode_text(data, ignore_file.name, "replace"))
        unpack_folder(self._ask(AskFolder(what, name, tuple(paths or ()), ignored)), folder)
        for each in (_IGNORE_FILE, ".containerignore"):
            check_inside(folder, each)
        return None

    def _secrets_of(self, steps: str) -> list[str]:
        """Return `--secret` for what these steps mount and the client has. The files are in this process's memory."""
        for kind, id in mounted_ids(steps):
            if "$" in id:
                raise InvalidArgument(
                    f"cannot work out the id of the {kind} {id}; write it without variables"
                )
            if kind == "ssh":
                if self._value(AskAgent(id), bool):
                    raise InvalidArgument(
                        "--ssh is not supported by Covey's managers; use --secret, or `covey build`"
                    )
            elif id not in self._secrets and (data := self._value(AskSecret(id), bytes | None)) is not None:
                if ".." in id.split("/"):  # buildah names its copy so
                    raise InvalidArgument(f"the secret {id} has .. in its id; give it another one")
                with os.fdopen(file := memfd_create("secret"), "wb", closefd=False) as memory:
                    memory.write(data)
                self._secrets[id] = f"/proc/{os.getpid()}/fd/{file}"
        return [f"id={id},src={path}" for id, path in self._secrets.items()]

    def _value(self, question: ClientQuestion, kind: Any) -> Any:
        return msgspec.json.decode(b"".join(self._ask(question)), type=kind)

    def _ask(self, question: ClientQuestion) -> Iterator[bytes]:
        with suppress(ConnectionError):
            self._connection.write(msgspec.json.encode(question) + b"\n")
            self._connection.flush()
            while len(header := self._connection.read(PIECE_HEADER.size)) == PIECE_HEADER.size:
                if not (size := PIECE_HEADER.unpack(header)[0]):
                    return
                yield self._connection.read(size)
        raise Unavailable("the client has stopped answering; try again")


def may_lack_target(context: Path, pattern: str) -> bool:
    """Return whether a client may have left out what a link on the way of a pattern points at.

    Clients follow a link for only one of the paths that lead through it, and not at all below a wildcard.
    """
    parts, folders = pattern.split("/"), [context := context.resolve()]
    for depth, part in enumerate(parts, 1):
        wildcard = name_pattern(part)
        inside = (each for folder in folders for each in folder.iterdir())
        found = [each for each in inside if each.name == part or wildcard.fullmatch(each.name)]
        for link in filter(Path.is_symlink, found):
            is_followed = depth == len(parts) and link.parent == context.joinpath(*parts[:-1])
            if not is_followed or os.path.realpath(link) != os.path.normpath(link.parent / link.readlink()):
                return True
        folders = [each for each in found if not each.is_symlink() and each.is_dir()]
    return False


def ignore_patterns(text: str) -> tuple[str, ...]:
    """Return the lines of a `.dockerignore` as the patterns that clients take."""
    lines = (each.strip() for each in text.splitlines() if not each.startswith("#"))
    pairs = (("!" if each.startswith("!") else "", each.removeprefix("!").strip()) for each in lines)
    return tuple(sign + (posixpath.normpath(each).lstrip("/") or "/") for sign, each in pairs if each)


def mounted_ids(steps: str) -> list[tuple[str, str]]:
    """Return the types and ids of the secrets and ssh agents that steps mount."""
    mounts: list[Mapping[str, str]] = [mount_options(each.replace('"', "")) for each in _MOUNT.findall(steps)]
    found = {("ssh", each.get("id") or "default") for each in mounts if each["type"] == "ssh"}
    for each in (each for each in mounts if each["type"] == "secret"):
        found.add(
            ("secret", each.get("source") or each.get("id") or posixpath.basename(each.get("target", "")))
        )
    return sorted(found)
