"""The DNS server's metrics."""

from collections.abc import Iterator, Mapping

from covey.metrics.family import MetricFamily, counter, gauge

from .io.name_server import DnsTraffic
from .io.upstream_client import UPSTREAM

# In the order of RFC 1035, 4.1.1.
_RESULTS = ("ok", "format_error", "server_failure", "no_such_name", "not_implemented", "refused")


def dns_families(
    traffic: DnsTraffic, errors: Mapping[str, int], containers: int = 0
) -> Iterator[MetricFamily]:
    """Return all metrics of the DNS server. `errors` is what it counts for its log."""
    answers: dict[str, int] = dict(zip(_RESULTS, traffic.answers, strict=False))
    answers["other"] = sum(traffic.answers[len(_RESULTS) :])
    yield gauge("covey_dns_containers", "Containers whose DNS queries are answered.", containers)
    yield counter("covey_dns_answers_total", "Answers to containers by result.", answers, ("result",))
    yield counter(
        "covey_dns_forwarded_total",
        "Queries for names outside the cluster, which went to the node's DNS servers or those of the service.",
        traffic.forwarded,
    )
    yield counter(
        "covey_dns_dropped_total",
        "Queries that got no answer: invalid ones, or too many at once.",
        traffic.dropped,
    )
    yield counter(
        "covey_dns_upstream_errors_total",
        "Requests to other DNS servers that failed.",
        sum(number for reason, number in errors.items() if reason.startswith(UPSTREAM)),
    )
