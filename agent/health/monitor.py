"""The health of one container, by Docker's rules."""

import re
from collections import deque
from dataclasses import dataclass, field

from msgspec import Struct
from msgspec.structs import replace

from agent.runtime.runtime import ExecResult
from covey import limits
from covey.model.states import HealthState

from .check import Check

# The usual check is `curl -f URL`, which prints this heading and these rows unless it has `-s`.
_CURL_PROGRESS = re.compile(
    r"% Total +% Received .*\n +Dload +Upload .*|\r *\d+(?: +(?:--:--:--|\d[\d.:]*[kA-Z]?)){8,11}"
)


class CompletedCheck(Struct, frozen=True, gc=False):
    """A check that has run. The times are monotonic milliseconds."""

    started_ms: int
    ended_ms: int
    result: ExecResult


@dataclass(slots=True)
class HealthMonitor:
    """The health of one container. Times are monotonic milliseconds."""

    check: Check
    since_ms: int  # when the container was started, or taken over
    state: HealthState = HealthState.STARTING
    failures: int = 0  # checks in a row that failed, without early ones and those of the start period
    failure: str = ""  # how the last check failed; empty if it passed
    failure_kind: str = ""  # the same without the check's output
    not_run: int = 0  # checks in a row that could not be run, which says nothing about the container
    is_paused: bool = False  # then no check runs, and none that was under way counts
    is_interrupted: bool = False  # a pause has begun since the last check was started
    unloaded: bool = False  # see `Task`
    unchecked: bool = False
    recent: deque[CompletedCheck] = field(default_factory=lambda: deque(maxlen=limits.health_results_kept))
    _started_ms: int = 0  # when the last check was started
    _regular_ms: int = 0  # when the next regular check is due
    _is_early: bool = False  # the last check was started before that, so it counts only if it passes

    @property
    def awaits_load(self) -> bool:
        """Whether no check runs until a dump is loaded."""
        return self.unchecked or (self.unloaded and self.state is HealthState.HEALTHY)

    def restart(self, now_ms: int) -> None:
        """Begin the start period again, and forget earlier failures."""
        self.since_ms, self.failures, self._is_early = now_ms, 0, False

    def plan_next_check(self, now_ms: int, fraction: float = 1.0) -> int:
        """Return when the next check is due, after a `fraction` of the pause. Call it when the last one has ended.

        Early checks do not move the regular ones, so a container is unhealthy no sooner than without them.
        """
        starting = self.state is HealthState.STARTING
        if not (starting and self._is_early):
            self._regular_ms = now_ms + int(self.pause_ms(now_ms) * fraction)
        if starting and self.check.early_interval_ms:
            return min(self._regular_ms, now_ms + int(self.check.early_interval_ms * fraction))
        return self._regular_ms

    def pause_ms(self, now_ms: int) -> int:
        """The time between two regular checks."""
        starting = self.state is HealthState.STARTING
        if starting and now_ms - self.since_ms < self.check.start_period_ms:
            return self.check.start_interval_ms
        return self.check.interval_ms

    def probe_started(self, now_ms: int) -> None:
        """A check has been started."""
        self.is_interrupted = False
        self._started_ms, self._is_early = now_ms, now_ms < self._regular_ms

    def keep_result(self, result: ExecResult, now_ms: int) -> None:
        """Keep the result of a check that has just ended, for people."""
        self.recent.append(CompletedCheck(self._started_ms, now_ms, result))

    def handle_result(self, result: ExecResult) -> None:
        """Take the result of the check."""
        self.not_run = 0
        if result.code == 0:
            self.state, self.failures, self.failure, self.failure_kind = HealthState.HEALTHY, 0, "", ""
            return
        self.failure, self.failure_kind = (
            describe_failure(result),
            describe_failure(replace(result, output="")),
        )
        starting = self.state is HealthState.STARTING
        if starting and (self._is_early or self._started_ms - self.since_ms < self.check.start_period_ms):
            return
        self.failures += 1
        if self.failures >= self.check.retries:
            self.state = HealthState.UNHEALTHY


def describe_failure(result: ExecResult) -> str:
    """How a check failed, in one line, with the end of its output."""
    text = result.reason
    if result.code is not None:
        signal = f" (signal {result.code - 128})" if result.code > 128 else ""
        text = f"exit code {result.code}{signal}" + (f": {text}" if text else "")
    output = " ".join(_CURL_PROGRESS.sub(" ", result.output).split())
    if len(output) > limits.health_failure_chars_max:
        output = "…" + output[-limits.health_failure_chars_max :]
    return f"{text}: {output}" if output else text
