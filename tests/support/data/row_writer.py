"""A service of a dev cluster that writes numbered rows to its volume, so that a lost row shows."""

from pathlib import Path

from tests.support.clusters.dev_cluster import DevCluster

# Each line has a number, the node and the time. The last one is written after the signal.
WRITER = """note() { echo "$(($(wc -l < /rows/all) + 1)) $NODE $(date +%s) $1" >> /rows/all; }
touch /rows/all /files/photo; trap 'note last; exit' TERM; while sleep 0.1; do note; done"""


def rows_file(dev: DevCluster, node: str, volume: str = "rows") -> Path:
    return dev.paths.volumes(node) / volume / "data/all"


def rows(dev: DevCluster, node: str, volume: str = "rows") -> list[list[str]]:
    path = rows_file(dev, node, volume)
    return [line.split() for line in path.read_text().splitlines()] if path.exists() else []


def until_writing(dev: DevCluster, node: str) -> list[list[str]]:
    """Wait until a node has written the last row, and check that none is missing."""
    found = dev.until(f"a row of {node}", lambda: (e := rows(dev, node)) and e[-1][1:2] == [node] and e)
    assert found
    assert [int(each[0]) for each in found] == list(range(1, len(found) + 1))
    return found
