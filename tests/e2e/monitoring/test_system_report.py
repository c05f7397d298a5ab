"""Covey's logs, and `covey system report`. Neither contains a secret."""

import os
import signal
from pathlib import Path

import pytest

from devcluster import members
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import report_texts

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

ENVIRONMENT, SECRET = "hunter2-in-the-environment", "hunter2-in-a-secret"


def test_a_report_says_what_is_wrong_and_no_log_has_a_secret(dev: DevCluster, tmp_path: Path) -> None:
    file = dev.paths.home("m1") / "coveyd.toml"
    settings = file.read_text()
    (coveyd,) = members.processes_of_module(dev.paths, "m1", "node")
    managers = members.processes_of_module(dev.paths, "m1", "manager")
    data = tmp_path / "data"
    data.write_text(SECRET)
    try:
        file.write_text(f'{settings}log-level = "info,manager.control=debug,covey=debug"\n')
        os.kill(coveyd, signal.SIGHUP)
        dev.until(
            "the manager to log calls",
            lambda: dev.covey("node", "ls") and "calls ListNodes" in dev.paths.log("m1").read_text(),
        )
        dev.covey("secret", "create", "key", str(data))
        given = ("--secret", "key", "--env", f"PASSWORD={ENVIRONMENT}")
        dev.covey("service", "create", "-d", "--name", "shop", *given, f"{dev.paths.registry}/demo/wep:1")
        dev.covey(
            "service", "create", "-d", "--name", "db", "--constraint", "node.labels.disk==ssd", f"{dev.web}:1"
        )
        dev.refused("service", "create", "--name", "two words", "--env", f"A={ENVIRONMENT}", f"{dev.web}:1")
        dev.until("a failure", lambda: "Rejected" in dev.covey("service", "ps", "shop"))
        archive = tmp_path / "report.tar.gz"
        printed = dev.covey("system", "report", str(archive))
        assert "exists; choose another name" in dev.refused("system", "report", str(archive))
    finally:
        file.write_text(settings)
        os.kill(coveyd, signal.SIGHUP)
    assert members.processes_of_module(dev.paths, "m1", "manager") == managers, (
        "levels change without a restart"
    )

    report = report_texts(archive)
    assert all(name in printed for name in report)
    summary = report["summary.txt"]
    assert "It covers 3 of 3 nodes." in summary
    assert "the registry has no such image or tag" in summary
    assert "needs node.labels.disk == ssd" in summary
    for node in dev.config.nodes:
        names = {name.rpartition("/")[2] for name in report if name.startswith(f"nodes/{node}-")}
        assert names >= {"host.txt", "node.json", "agent.log", "coveyd.log", "agent.metrics"}
    (manager,) = (text for name, text in report.items() if name.endswith("/manager.log"))
    assert "calls CreateService" in manager, "the level for covey is debug"
    assert "CreateService name=shop: ok" in manager
    assert "was refused CreateService: name: 'two words'" in manager
    assert "cannot be placed: no suitable node" in manager

    tokens = [
        dev.covey("join-token", "-q", role).strip().rpartition("-")[2] for role in ("worker", "manager")
    ]
    keys = [dev.paths.home(node) / "state" / "identity" / "key.pem" for node in dev.config.nodes]
    secrets = [ENVIRONMENT, SECRET, *tokens, *(key.read_text().splitlines()[1] for key in keys)]
    logs = {node: dev.paths.log(node).read_text(errors="replace") for node in dev.config.nodes}
    for where, text in {**report, **logs}.items():
        assert not [secret for secret in secrets if secret in text], where
