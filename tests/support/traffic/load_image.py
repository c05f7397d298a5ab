"""The image `load/web`: `keepalive_server.py` with this machine's Python, as little of it as it needs."""

import json
import os
import py_compile
import subprocess
import sys
import tempfile
from pathlib import Path

from devcluster import namespaces
from devcluster.images import oci_layout, samples
from devcluster.paths import REGISTRY, ClusterPaths

_SCRIPT = Path(__file__).parent / "keepalive_server.py"
_PYTHON = Path(sys.executable).resolve()
_FLAGS = ("-I", "-S")
SERVER = (str(_PYTHON), *_FLAGS, "/server.pyc")
_LOADED = (
    "import json, sys; known = set(sys.modules); exec(sys.argv[1]);"
    "found = {name: getattr(module, '__file__', None) for name, module in sys.modules.items()};"
    "print(json.dumps([file for name, file in found.items() if file and not name.startswith('json')]))"
)


def push(place: ClusterPaths) -> str:
    """Put the image into a dev cluster's registry in two versions; returns its name without the version."""
    with tempfile.TemporaryDirectory() as made:
        for version in ("1", "2"):
            sample = samples.Sample("load/web", version, _image(version))
            oci_layout.write(sample.image, Path(made) / sample.folder, sample.tag, compression=1)
            enter = namespaces.command(place.netns(REGISTRY), [])
            samples.push(sample.reference, Path(made), place.registry, enter)
    return f"{place.registry}/load/web"


def _image(version: str) -> oci_layout.Image:
    config: dict[str, object] = {
        "Entrypoint": list(SERVER),
        "Env": ["PATH=/bin:/usr/bin", f"VERSION={version}"],
        "WorkingDir": "/",
        "ExposedPorts": {"80/tcp": {}},
        "StopSignal": "SIGTERM",
    }
    server = (oci_layout.LayerEntry("server.pyc", _compiled(_SCRIPT)),)
    return oci_layout.Image(
        (
            oci_layout.busybox_layer(),
            tuple(python_layer("import heapq, os, selectors, signal, socket, time")),
            server,
        ),
        config,
    )


def python_layer(imports: str) -> list[oci_layout.LayerEntry]:
    """The interpreter, the modules that this code imports, compiled, and the libraries of all."""
    asked = subprocess.run(
        [_PYTHON, *_FLAGS, "-c", _LOADED, imports], capture_output=True, text=True, check=True
    )
    modules = sorted(set(map(Path, json.loads(asked.stdout))))  # some have two names
    binaries = [_PYTHON, *(each for each in modules if each.suffix == ".so")]
    listed = subprocess.run(["ldd", *map(str, binaries)], capture_output=True, text=True, check=True).stdout
    paths = (word for word in listed.split() if word.startswith("/") and not word.endswith(":"))
    libraries = {Path(os.path.normpath(each)) for each in paths}  # libpython may be at bin/../lib
    files = [*((each, each.read_bytes()) for each in (*binaries, *libraries))]
    for module in modules:
        if module.suffix == ".py":
            cache = module.parent / "__pycache__" / f"{module.stem}.{sys.implementation.cache_tag}.pyc"
            files += [(module, module.read_bytes()), (cache, _compiled(module))]
    known = {"", "/", "/usr", "/bin", "/etc", "/var", "/root", "/proc", "/sys", "/dev", "/tmp"}
    folders = {str(parent) for path, _ in files for parent in path.parents} - known
    return [
        *(oci_layout.directory(folder.lstrip("/")) for folder in sorted(folders)),
        *(oci_layout.LayerEntry(str(path).lstrip("/"), data, 0o755) for path, data in sorted(files)),
    ]


def _compiled(module: Path) -> bytes:
    """A module's bytecode, to be used whatever the times of files are."""
    with tempfile.NamedTemporaryFile(suffix=".pyc") as file:
        mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
        py_compile.compile(str(module), file.name, doraise=True, invalidation_mode=mode)
        return Path(file.name).read_bytes()
