"""Lets buildah find base images where Docker's users expect them (containers-registries.conf.d(5))."""

import os
import tomllib
from collections.abc import Mapping
from pathlib import Path

from covey.client.host import Host

from .commands.service_urls import forwards_or_warning

_SEARCH = "unqualified-search-registries"


def write_registry_settings(host: Host, environment: Mapping[str, str], folder: Path) -> bool:
    """Make a folder of settings that takes the place of this machine's `registries.conf.d`. False: none is needed.

    It has the machine's own settings, and adds two. `FROM team/base` is on Docker Hub, unless the machine says where to
    search: Debian does not. And the registry of a dev cluster is where that cluster forwards it.
    """
    homes = [Path("/etc/containers"), Path(environment.get("HOME", "/"), ".config/containers")]
    own = homes[1] / "registries.conf"
    if own.exists():
        del homes[0]  # a user's file hides all of the system's
    main = Path(environment.get("CONTAINERS_REGISTRIES_CONF") or homes[0] / "registries.conf")
    files = [file for home in homes for file in sorted(home.glob("registries.conf.d/*.conf"))]
    lines = [] if any(map(_says_where_to_search, (main, *files))) else [f'{_SEARCH} = ["docker.io"]']
    if forwards := forwards_or_warning(host):
        where = f'prefix = "{forwards.registry}"\nlocation = "127.0.0.1:{forwards.registry_port}"'
        lines.append(f"[[registry]]\n{where}\ninsecure = true")
    if not lines:
        return False
    folder.mkdir()
    (folder / "000.conf").write_text("\n".join(lines))
    for number, file in enumerate(files, 1):
        os.symlink(file, folder / f"{number:03}-{file.name}")
    return True


def _says_where_to_search(file: Path) -> bool:
    try:
        settings = tomllib.loads(file.read_text())
    except (OSError, ValueError):
        return False  # it is missing, or buildah will say what is wrong with it
    return _SEARCH in settings or "search" in settings.get("registries", {})
