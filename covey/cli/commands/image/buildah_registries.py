"""Lets buildah find base images where Docker's users expect them (containers-registries.conf(5))."""

import tomllib
from collections.abc import Mapping
from pathlib import Path

from covey.client.localhost import LocalhostForwards

SETTINGS_VARIABLE = "CONTAINERS_REGISTRIES_CONF"
_SEARCH = "unqualified-search-registries"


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
