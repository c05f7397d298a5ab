"""Most of a node's memory is imported code. So each of its processes starts without what only some nodes need."""

import subprocess
import sys

import pytest

_LARGE = {
    "aiohttp",
    "cryptography",
    "grpc",
    "jinja2",
    "numpy",
    "prometheus_client",
    "pyroute2",
    "rich",
    "yaml",
}
_LARGE |= {"agent", "click", "gateway", "manager", "sqlite3", "urllib.request"}
_NEEDED = {
    "node.__main__": {"click", "cryptography", "grpc"},
    "agent.__main__": {"agent", "cryptography"},  # the probe of the network begins after these
    "agent.wiring": {"agent", "cryptography", "grpc", "sqlite3"},
    "agent.dns.__main__": {"agent"},
    "gateway.__main__": {"aiohttp", "gateway", "urllib.request"},  # if it serves only metrics
    "gateway.docker_service": {"aiohttp", "gateway", "grpc", "urllib.request"},
    "manager.__main__": {"aiohttp", "cryptography", "grpc", "manager", "numpy", "sqlite3", "urllib.request"},
}


@pytest.mark.parametrize("module", _NEEDED)
def test_a_process_imports_only_the_large_packages_that_it_needs(module: str) -> None:
    script = f"import sys, {module}; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    assert _LARGE.intersection(done.stdout.split()) == _NEEDED[module], (
        "import the others where they are used"
    )
