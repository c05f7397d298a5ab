"""The registry of a dev cluster: Debian's docker-registry over HTTP, with the sample images."""

import http.client
import json
import os
import shutil
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from covey.errors import Unavailable
from covey.io import netns
from covey.io.cleanup import temporary_directory

from . import members, namespaces
from .fabric import Fabric
from .images import samples
from .paths import REGISTRY, ClusterPaths, address_of, image_cache, registry_port

PROGRAM = "docker-registry"
_ready_timeout_s = 20.0


def start(paths: ClusterPaths) -> None:
    """Start the registry and push the sample images, unless it is running and has them."""
    program = shutil.which(PROGRAM, path="/usr/bin:/usr/local/bin")
    if program is None:
        raise Unavailable(f"{PROGRAM} is not installed; run `make demo-setup`")
    if not (members.is_running(paths, REGISTRY) and netns.exists(paths.netns(REGISTRY))):
        members.power_off(paths, REGISTRY)
        Fabric(paths).plug(REGISTRY)
        members.start(paths, REGISTRY, serve_command(program, _write_config(paths)))
    try:
        members.wait_until(
            lambda: catalogue(paths) is not None,
            "the registry",
            _ready_timeout_s,
            lambda: members.is_running(paths, REGISTRY),
        )
    except Unavailable as error:
        raise Unavailable(f"{error}\n{members.log_tail(paths, REGISTRY)}") from error


def serve_command(program: str, config: str) -> list[str]:
    """Return the command of a registry. It would take variables such as skopeo's `REGISTRY_AUTH_FILE` for settings."""
    unset = (f"--unset={name}" for name in os.environ if name.startswith("REGISTRY_"))
    return ["env", *unset, program, "serve", config]


def push_samples(paths: ClusterPaths) -> None:
    """Give the registry the sample images that it lacks. A new one gets a copy of the files of the first."""
    samples.write_all(image_cache())  # if the images have changed, that removes the copy
    files, copy = paths.home(REGISTRY) / "data/docker", image_cache() / "registry"
    if files.exists():
        _push(paths)
    elif copy.exists():
        _copy_whole(copy, files)
    else:
        _push(paths)
        _copy_whole(files, copy)


def _copy_whole(source: Path, target: Path) -> None:
    """Copy a folder so that nobody sees a part of it. If another process was first, its copy stays."""
    with temporary_directory(parent=target.parent) as scratch:
        copied = shutil.copytree(source, scratch / "copy")  # noqa: TID251 (only our sample images)
        try:
            copied.rename(target)
        except OSError:
            if not target.exists():
                raise


def _push(paths: ClusterPaths) -> None:
    enter = namespaces.command(paths.netns(REGISTRY), [])
    repositories = defaultdict[str, list[str]](list)
    for reference in samples.available():
        repositories[reference.partition(":")[0]].append(reference)

    def push(references: list[str]) -> None:
        """One after the other: the registry fails with 500 if a repository gets the same layer twice at once."""
        for reference in references:
            samples.push(reference, image_cache(), paths.registry, enter)

    with ThreadPoolExecutor(max_workers=len(repositories)) as pushing:
        list(pushing.map(push, repositories.values()))


def catalogue(paths: ClusterPaths) -> list[str] | None:
    """Return the repositories of the registry, or None while it does not respond."""
    return netns.call_inside(paths.netns(REGISTRY), _catalogue)


def _catalogue() -> list[str] | None:
    connection = http.client.HTTPConnection(address_of(REGISTRY), registry_port, timeout=2)
    try:
        connection.request("GET", "/v2/_catalog")
        answer = connection.getresponse()
        return list(json.loads(answer.read())["repositories"]) if answer.status == http.client.OK else None
    except OSError:
        return None
    finally:
        connection.close()


def _write_config(paths: ClusterPaths) -> str:
    """Write the registry's settings. They are YAML, which includes JSON."""
    home = paths.home(REGISTRY)
    (home / "data").mkdir(parents=True, exist_ok=True)
    settings = {
        "version": "0.1",
        "log": {"level": "error", "accesslog": {"disabled": True}},
        "storage": {"filesystem": {"rootdirectory": str(home / "data")}, "delete": {"enabled": True}},
        "http": {"addr": f"{address_of(REGISTRY)}:{registry_port}"},
    }
    path = home / "config.yml"
    path.write_text(json.dumps(settings, indent=1))
    return str(path)
