"""The real Testcontainers for Python and for Node: ports, waits, copies, networks, restarts, and the cleanup by Ryuk."""

import shutil
from pathlib import Path

import pytest

from devcluster.images import oci_layout, samples
from tests.clients.single_host import SCENARIOS, SingleHost
from tests.support.data.database_image import push
from tests.support.docker_api.real_programs import node_modules, program

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

# The defaults on a host. Testcontainers would choose others if the tests themselves run in a container.
ON_A_HOST = {"TESTCONTAINERS_HOST_OVERRIDE": "localhost", "TESTCONTAINERS_CONNECTION_MODE": "docker_host"}

# Ryuk's protocol: a client sends a filter, and keeps the connection. When that ends, what matches is removed.
_RYUK = """#!/bin/sh
nc -ll -p 8080 -e /bin/session &
until netstat -ltn | grep -q :8080; do sleep 0.1; done
echo 'ryuk: Started!'
until [ -e /tmp/done ]; do sleep 0.2; done
"""
_SESSION = r"""#!/bin/sh
trap '' PIPE
while read -r line; do
    label=$(echo "${line#label=}" | tr -d '\r')
    echo ACK
done
[ -n "$label" ] || exit 0
exec >/dev/null
api() { curl -sf --unix-socket /var/run/docker.sock "$@"; }
found=$(api -G --data-urlencode "filters={\"label\":[\"$label\"]}" -d all=1 http://localhost/containers/json)
for id in $(echo "$found" | grep -o '"Id": *"[^"]*' | cut -d '"' -f 4 | grep -v "^$(hostname)"); do
    api -X DELETE "http://localhost/containers/$id?force=1&v=1"
done
touch /tmp/done
"""


@pytest.fixture(scope="module")
def ryuk(session_host: SingleHost) -> str:
    """An image that stands in for Ryuk. It removes only containers."""
    tools = samples.tools()
    own = (oci_layout.text("bin/ryuk", _RYUK, 0o755), oci_layout.text("bin/session", _SESSION, 0o755))
    image = oci_layout.Image((*tools.layers, own), tools.config | {"Cmd": ["ryuk"]})
    return push(session_host.dev.paths, "clients/ryuk", image)


def test_testcontainers_for_python(host: SingleHost, ryuk: str, tmp_path: Path) -> None:
    script = SCENARIOS / "with_testcontainers.py"
    host.run(tmp_path, program("python"), script, RYUK_CONTAINER_IMAGE=ryuk, **ON_A_HOST)
    host.until_no_containers()


def test_testcontainers_for_node(host: SingleHost, ryuk: str, tmp_path: Path) -> None:
    script, modules = SCENARIOS / "with_testcontainers.js", node_modules("testcontainers")
    node = shutil.which("node", path=modules.with_name("bin")) or program("node")
    host.run(tmp_path, node, script, RYUK_CONTAINER_IMAGE=ryuk, NODE_PATH=str(modules), **ON_A_HOST)
    host.until_no_containers()
