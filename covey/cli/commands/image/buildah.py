"""What buildah needs in order to build as Docker does.

* buildah 1.28 takes a step with `RUN --mount=type=bind` from its cache whatever has become of the files, so a changed
  `requirements.txt` would give the old image. The value of an ARG is a part of the cache key of the steps after it.
* It finds base images by containers-registries.conf(5), not where Docker's users expect them.
"""

import hashlib
import os
import re
import stat
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path

from covey.client.localhost import LocalhostForwards

_RUN = re.compile(
    r"^[ \t]*RUN[ \t](?:.*\\[ \t\r]*\n(?:[ \t\r]*(?:#.*)?\n)*)*.*", re.IGNORECASE | re.MULTILINE
)
_MOUNT = re.compile(r"--mount=([^\s\\]+)")

SETTINGS_VARIABLE = "CONTAINERS_REGISTRIES_CONF"
_SEARCH = "unqualified-search-registries"


def with_bound_files_in_key(dockerfile: str, contexts: Mapping[str, str]) -> str:
    """Put an ARG with the digest of its bound files before each step that has some.

    `contexts` are folders by their names in `from=`; the main one has the empty name.
    """

    def keyed(step: re.Match[str]) -> str:
        digest = hashlib.sha256()
        sources = list(_bound_sources(step[0], contexts))
        for source in sources:
            for path in sorted((source, *source.rglob("*"))):
                digest.update(os.fsencode(path.relative_to(source)) + b"\0" + _fingerprint(path))
        return f"ARG COVEY_BOUND_FILES={digest.hexdigest()}\n{step[0]}" if sources else step[0]

    return _RUN.sub(keyed, dockerfile)


def _bound_sources(step: str, contexts: Mapping[str, str]) -> Iterator[Path]:
    for mount in _MOUNT.findall(step):
        parts = (option.partition("=") for option in re.sub("[\"']", "", mount).split(","))
        options = {key: value for key, _, value in parts}
        context = contexts.get(options.get("from", ""))
        if options.get("type", "bind") == "bind" and context and os.path.isdir(context):
            source = os.path.normpath("/" + (options.get("source") or options.get("src") or ""))
            yield Path(context if "$" in source else context + source).resolve()


def _fingerprint(path: Path) -> bytes:
    try:
        mode = path.lstat().st_mode
        if not stat.S_ISREG(mode):
            return b"%o " % mode + (os.fsencode(path.readlink()) if stat.S_ISLNK(mode) else b"")
        with path.open("rb") as file:
            return b"%o " % mode + hashlib.file_digest(file, "sha256").digest()
    except OSError:
        return b""  # if the step needs it, the builder says what is wrong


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
        before, header, others = text.partition(
            "\n[[registry]]"
        )  # of entries for one prefix, the first counts
        text = f"{before}\n[[registry]]\n{where}\ninsecure = true\n{header}{others}"
    return text
