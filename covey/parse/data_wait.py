"""How long tasks wait for the nodes that have their volumes: the values of `--data-wait`."""

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns
from covey.model.specs import FOREVER_NS, DataWait


def service_wait_ns(text: str) -> int | None:
    """Parse the wait of a service: a duration, `forever`, or `default`, which is None: the cluster's setting."""
    return None if text.lower() == "default" else _wait_ns(text, "default for the cluster's setting")


def cluster_wait(text: str) -> DataWait:
    """Parse the cluster's setting: a duration or `forever` for all services, or `auto` to go by their replicas."""
    if text.lower() == "auto":
        return DataWait()
    wait_ns = _wait_ns(text, "auto")
    return DataWait(wait_ns, wait_ns)


def _wait_ns(text: str, other_word: str) -> int:
    try:
        return FOREVER_NS if text.lower() == "forever" else duration_ns(text)
    except InvalidArgument:
        problem = "is negative" if text.startswith("-") else "is not a time to wait"
        raise InvalidArgument(
            f"{text!r} {problem}: write a duration such as 0s, 30s or 5m, or forever, or {other_word}"
        ) from None
