"""Pauses the pulls of an image that keep failing after its manifest has arrived.

Registries count a pull when they send the manifest. Tasks retry for ever, so one image whose layers cannot be had would
use up the allowance of all others. Failures before the manifest cost nothing, and cause no pause.
"""

from dataclasses import dataclass

from covey import limits
from covey.errors import CoveyError, Unavailable
from covey.model.images.reference import Reference
from covey.model.quantity import age
from covey.statemachine.backoff import doubled

_FORGET_MS = 6 * 3_600_000  # the period of Docker Hub's allowance


@dataclass(slots=True)
class _Failures:
    count: int = 0
    last_ms: int = 0
    reason: str = ""


class FailedPulls:
    """The counted failures of each image since its last successful pull."""

    def __init__(self) -> None:
        self._by_name = dict[str, _Failures]()

    def note_failure(self, image: Reference, error: CoveyError, now_ms: int) -> None:
        """Count a pull that has failed after the manifest."""
        self._by_name = {name: e for name, e in self._by_name.items() if now_ms - e.last_ms < _FORGET_MS}
        failures = self._by_name.setdefault(image.pull_name, _Failures())
        failures.count, failures.last_ms, failures.reason = failures.count + 1, now_ms, str(error)

    def note_success(self, image: Reference) -> None:
        """Forget the failures of an image."""
        self._by_name.pop(image.pull_name, None)

    def require_due(self, image: Reference, now_ms: int) -> None:
        """Raise `Unavailable`, with the last reason, while the pulls of an image pause."""
        failures = self._by_name.get(image.pull_name)
        if failures is None or (beyond := failures.count - limits.image_pull_failures_before_pause) < 0:
            return
        pause_ms = doubled(limits.image_pull_pause_ms_min, limits.image_pull_pause_ms_max, beyond)
        if now_ms < failures.last_ms + pause_ms:
            raise Unavailable(
                f"{failures.reason}. After {failures.count} failed pulls, the node pauses for {age(pause_ms / 1000)} to "
                f"spare the registry's rate limit; to try now: covey image pull {image.familiar}"
            )
