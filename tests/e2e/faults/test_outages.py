"""A worker on a bad link stays ready, and gets large data."""

import hashlib
import os
from pathlib import Path

import pytest

from devcluster.slow_links import SlowLink
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.faults.links import outage, slowed

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

ON_W1 = ("--constraint", "node.hostname==w1")


def test_a_worker_stays_ready_through_an_outage_of_two_seconds(dev: DevCluster) -> None:
    before = dev.times_down("w1")
    outage(dev.paths, "w1", 2.0)
    dev.create("web", *ON_W1, f"{dev.web}:1")  # so the leader has heard it since
    assert dev.times_down("w1") == before


@pytest.mark.campaign
def test_a_large_config_and_spec_reach_a_worker_over_a_thin_link(dev: DevCluster, tmp_path: Path) -> None:
    before = dev.times_down("w1")
    (file := tmp_path / "large").write_bytes(os.urandom(900_000))
    (variables := tmp_path / "env").write_text("".join(f"V{n}={'x' * 4_000}\n" for n in range(100)))
    dev.covey("config", "create", "large", str(file))
    with slowed(dev.paths, ["w1"], SlowLink(delay_ms=20, rate_bit_s=500_000)):  # 15 s and 7 s
        dev.create("large", *ON_W1, "--config", "large", "--env-file", str(variables), f"{dev.web}:1")
    assert hashlib.sha256(file.read_bytes()).hexdigest() in dev.covey(
        "exec", "large", "busybox", "sha256sum", "/large"
    )
    assert dev.times_down("w1") == before
