"""Reads the metrics of a dev cluster's nodes."""

from prometheus_client.parser import text_string_to_metric_families

from tests.support.clusters.dev_cluster import DevCluster


def scrape(dev: DevCluster, node: str) -> dict[tuple[str, ...], float]:
    """The values of a node's page by name and labels; empty while it does not answer."""
    page = dev.exec(node, "curl", "-sf", "--max-time", "20", "http://127.0.0.1:9323/metrics")
    return {
        (sample.name, *(f"{name}={value}" for name, value in sorted(sample.labels.items()))): sample.value
        for family in text_string_to_metric_families(page)
        for sample in family.samples
    }


def whole_page(dev: DevCluster, node: str) -> dict[tuple[str, ...], float]:
    """Wait for a scrape in which all processes have answered. One that takes over a second is left out of the page."""

    def whole() -> dict[tuple[str, ...], float]:
        page = scrape(dev, node)
        return page if all(value for key, value in page.items() if key[0] == "covey_process_up") else {}

    return dev.until(f"the metrics of all processes of {node}", whole)
