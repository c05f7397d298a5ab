"""The documented commands that bring a node back into a dev cluster, and what shows that it is back."""

import shlex

from devcluster import queries
from tests.support.clusters.managers import SeveralManagers
from tests.support.commands.pages import BLOCK, ROOT

PAGE = ROOT / "docs/how-to/recover.md"
INFO, PRINT_JOIN, JOIN = (
    shlex.split(block["text"])[1:]
    for block in BLOCK.finditer(PAGE.read_text())
    if "test_expired_certificates" in block["info"]
)


def join_command(dev: SeveralManagers) -> list[str]:
    printed = shlex.split(dev.covey(*PRINT_JOIN).strip().splitlines()[-1])[1:]
    assert (printed[:2], len(printed)) == (JOIN[:2], len(JOIN))
    return printed


def until_ready(dev: SeveralManagers, *names: str) -> None:
    dev.until(f"{names} to be connected", lambda: queries.answering(dev.paths) == set(names))


def ids_and_labels(dev: SeveralManagers) -> dict[str, dict[str, str]]:
    return {node.id: node.spec.labels for node in dev.call(lambda client: client.nodes())}
