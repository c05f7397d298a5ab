"""The sample databases as services of a dev cluster."""

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.sample_databases import SAMPLES


def shell(dev: DevCluster, name: str, script: str) -> str:
    return dev.covey("exec", name, "sh", "-c", script)


def until_healthy(dev: DevCluster, name: str) -> None:
    dev.until_ready(name)
    dev.until(f"a healthy {name}", lambda: shell(dev, name, f"{SAMPLES[name].health} && echo healthy"), 180)


def rows(dev: DevCluster, name: str) -> str:
    return shell(dev, name, SAMPLES[name].asking(SAMPLES[name].rows))
