"""How long tasks wait for the nodes that have their volumes: the values of `--data-wait`, and its label."""

from collections.abc import Mapping
from typing import Final

from covey.errors import InvalidArgument
from covey.model.specs import FOREVER_NS, DataWait

from .amounts import duration_ns

DATA_WAIT_LABEL: Final = "covey.data-wait"
"""A label of services that sets their wait, for Docker's clients, which have no field for it."""


def service_wait_ns(text: str) -> int | None:
    """Parse the wait of a service: a duration, `forever`, or `default`, which is None: the cluster's setting."""
    return None if text == "default" else _wait_ns(text, "default for the cluster's setting")


def cluster_wait(text: str) -> DataWait:
    """Parse the cluster's setting: a duration or `forever` for all services, or `auto` to go by their replicas."""
    if text == "auto":
        return DataWait()
    wait_ns = _wait_ns(text, "auto")
    return DataWait(wait_ns, wait_ns)


def labelled_wait_ns(labels: Mapping[str, str]) -> int | None:
    """Return the wait that the labels of a service ask for; None without the label."""
    try:
        return service_wait_ns(labels.get(DATA_WAIT_LABEL, "default"))
    except InvalidArgument as error:
        raise InvalidArgument(f"label {DATA_WAIT_LABEL}: {error}") from None


def _wait_ns(text: str, other_word: str) -> int:
    try:
        return FOREVER_NS if text == "forever" else duration_ns(text)
    except InvalidArgument:
        problem = "is negative" if text.startswith("-") else "is not a time to wait"
        raise InvalidArgument(
            f"{text!r} {problem}: write a duration such as 0s, 30s or 5m, or forever, or {other_word}"
        ) from None
