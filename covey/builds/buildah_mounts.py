"""Writes the options of `RUN --mount` as buildah takes them. Pure."""

import hashlib
import posixpath
from collections.abc import Collection, Mapping, Sequence

from covey.model.quantity import size_bytes

from .patterns import is_within
from .stage_state import StageBase

LINK_PREFIX = ".covey-mount-"
_FALSE = ("false", "f", "0")
_HAVE_VALUES = ("id", "source", "from")
_SYSTEM_FOLDERS = ("/dev", "/etc", "/proc", "/root", "/run", "/sys", "/usr/lib")
_USUAL_FOLDERS = (
    "/home", "/mnt", "/opt", "/root", "/srv", "/tmp", "/usr/local", "/usr/src", "/var/log", "/var/tmp",  # noqa: S108
    "/var/cache/apk", "/var/cache/apt/archives", "/var/lib/apt/lists",
)  # fmt: skip


def translated(given: Mapping[str, str], directory: str) -> dict[str, str]:
    """Return options with BuildKit's defaults, and buildah's names. `directory` is the WORKDIR."""
    options = {key: value for key, value in given.items() if value}  # an empty one has its default
    kind = options["type"] = options.get("type", "bind").lower()
    if "$" not in directory and ("target" in options or kind not in ("secret", "ssh")):
        options["target"] = posixpath.normpath(posixpath.join(directory, options.get("target", "")))
    writes = kind != "bind"
    for key in [each for each in options if each in ("ro", "rw")]:  # the last one counts
        writes = (options.pop(key).lower() in _FALSE) == (key == "ro")
    if kind == "bind" and writes:
        options["rw"] = "true"
    elif kind in ("cache", "tmpfs") and not writes:
        options["ro"] = "true"
    if "sharing" in options:
        options["sharing"] = options["sharing"].lower()
    if kind == "tmpfs" and "size" in options:
        options["tmpfs-size"] = str(size_bytes(options.pop("size")))
    if kind == "secret" and (name := options.pop("source", "") or options.get("id") or options.get("target")):
        options["id"] = posixpath.basename(name) if name == options.get("target") else name
    if kind in ("bind", "tmpfs"):
        options.pop("id", None)
    if kind == "cache":
        options["id"] = cache_id(options.get("id") or options.get("target", ""))
    return options


def cache_id(name: str) -> str:
    """Return an id without slashes. buildah 1.28 takes an id as a path, so the cache `/a` would contain `/a/b`."""
    return hashlib.sha256(name.encode(errors="surrogateescape")).hexdigest()[:16]


def through_links(
    mounts: Sequence[Mapping[str, str]], stage: StageBase, covered: Collection[str]
) -> tuple[list[dict[str, str]], dict[str, str]]:
    """Return mounts that reach existing targets through links in the root, and the targets of those links by their names.

    After a step, buildah 1.28 removes the target of each mount from the image, in their order, with all that was in it
    before. Of a link it removes only the link. `covered` are further targets that are known to exist.
    """
    links, changed = (
        dict[str, str](),
        sorted(map(dict[str, str], mounts), key=lambda each: each.get("target", "")),
    )
    for options in changed:
        if not (target := options.get("target", "")).startswith("/") or target == "/":
            continue
        name = next((name for name, above in links.items() if is_within(target, above)), "")
        is_usual = any(is_within(each, target) for each in (stage.directory, *_USUAL_FOLDERS))
        if not name and (is_usual or target in covered or any(made(target) for made in stage.made)):
            links[name := f"{LINK_PREFIX}{len(links)}"] = target
        if name:
            options["target"] = f"/{name}{target.removeprefix(links[name])}"
    return changed, links


def parent_folders(mounts: Sequence[Mapping[str, str]], stage: StageBase) -> list[str]:
    """Return the folders above mounts that must be created for the stage's user, unless they exist.

    Both builders create them for root, but only BuildKit removes them after the step. A mount at `~/.cache/pip` would
    leave the user a `~/.cache` that it cannot write to.
    """
    if stage.user.partition(":")[0] in ("", "0", "root") or "$" in stage.user:
        return []
    targets = [each["target"] for each in mounts if each.get("target", "").startswith("/")]
    return [
        parent
        for parent in sorted({posixpath.dirname(each) for each in targets})
        if not any(is_within(parent, each) for each in (*targets, *_SYSTEM_FOLDERS))
        and not any(is_within(each, parent) for each in (stage.directory, *_USUAL_FOLDERS))
    ]


def mount_flag(options: Mapping[str, str]) -> str:
    """Return the flag with these options."""
    text = ",".join(
        key if value == "true" and key not in (*_HAVE_VALUES, "required") else f"{key}={value}"
        for key, value in options.items()
    )
    return f'--mount="{text}"' if " " in text else f"--mount={text}"
