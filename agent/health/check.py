"""The settings of a health check: each comes from the service's spec, or else from the image's HEALTHCHECK.

As in Docker, the first check runs one interval after the start. If the interval or the start interval is longer than a
quarter of the update's start deadline, a starting task gets early checks: every 5 seconds, or every tenth of the
deadline if that is shorter. One that passes makes the task healthy, and their failures do not count.

With `--unhealthy-action keep`, an unhealthy task keeps its sidecars. `service ls` does not count it, `cluster status`
reports it, and Docker's API shows it as `starting`. Changing the action replaces the tasks.
"""

from msgspec import Struct
from msgspec.structs import replace

from agent.images.images import ImageConfig, ImageHealthcheck
from covey import limits
from covey.errors import InvalidArgument
from covey.model.specs import HealthCheck, ServiceSpec

CHECKS_PER_DEADLINE_MIN = 4  # a container with fewer checks within its start deadline gets early ones
EARLY_CHECKS_PER_DEADLINE_MIN = 10
EARLY_INTERVAL_MS_MAX = 5_000
DEFAULT_SHELL = ("/bin/sh", "-c")
_REMEDY = "give the service its own health check, or turn it off (--no-healthcheck)"


class Check(Struct, frozen=True, gc=False):
    """A complete health check. It is saved on disk with its task.

    `early_interval_ms` is the time between early checks, see `with_early_checks`; 0 if there are none.
    """

    argv: tuple[str, ...]
    interval_ms: int
    timeout_ms: int
    start_period_ms: int
    start_interval_ms: int
    retries: int
    early_interval_ms: int = 0
    keeps_unhealthy: bool = False  # `--unhealthy-action keep`


def check_of(spec: HealthCheck | None, image: ImageConfig) -> Check | None:
    """The health check of a container with this spec and image; None if it has none.

    Raises:
        InvalidArgument: the check in the spec or the image is not valid.
    """
    wanted, default = spec or HealthCheck(), image.healthcheck or ImageHealthcheck()
    argv = _argv(wanted.test or default.test, image)
    if argv is None:
        if default.problem and not wanted.test:
            raise InvalidArgument(f"the image's health check {default.problem}; {_REMEDY}")
        return None
    for name in ("interval_ns", "timeout_ns", "start_period_ns", "start_interval_ns", "retries"):
        value = getattr(wanted, name) or getattr(default, name)
        if value < 0:
            raise InvalidArgument(
                f"the health check's {name} is {value}, but must not be negative; {_REMEDY}"
            )
    return Check(
        argv,
        _pause_ms(wanted.interval_ns or default.interval_ns or limits.health_interval_ns),
        max(1, _ms(wanted.timeout_ns or default.timeout_ns or limits.health_timeout_ns)),
        _ms(wanted.start_period_ns or default.start_period_ns),
        _pause_ms(wanted.start_interval_ns or default.start_interval_ns or limits.health_start_interval_ns),
        wanted.retries or default.retries or limits.health_retries,
    )


def with_early_checks(check: Check, spec: ServiceSpec) -> Check:
    """Add checks of a starting container, if the regular ones are too rare for the start deadline of its service.

    Other containers get none. People rely on the first interval to outlast a setup during which the check passes too
    soon, such as the temporary server of PostgreSQL's image.
    """
    deadlines_ns = [each.start_deadline_ns for each in (spec.update, spec.rollback) if each.start_deadline_ns]
    if not deadlines_ns:
        return check
    deadline_ns = min(deadlines_ns)
    longest_ms = max(check.interval_ms, check.start_interval_ms if check.start_period_ms else 0)
    if longest_ms * CHECKS_PER_DEADLINE_MIN <= _ms(deadline_ns):
        return check
    early_ms = min(EARLY_INTERVAL_MS_MAX, _pause_ms(deadline_ns // EARLY_CHECKS_PER_DEADLINE_MIN))
    return replace(check, early_interval_ms=early_ms)


def _argv(test: tuple[str, ...], image: ImageConfig) -> tuple[str, ...] | None:
    """The command line of a `test`, as Docker writes it; None if there is none."""
    if not test or test[0] in ("", "NONE"):
        return None
    kind, *words = test
    if kind == "CMD" and words:
        return tuple(words)
    if kind == "CMD-SHELL" and words and words[0].strip():
        return (*(image.shell or DEFAULT_SHELL), *words)
    raise InvalidArgument(
        f"the health check {list(test)} is not valid: it must be NONE, CMD and a program with its arguments, or "
        f"CMD-SHELL and a command; {_REMEDY}"
    )


def _pause_ms(pause_ns: int) -> int:
    return max(limits.health_pause_ms_min, _ms(pause_ns))


def _ms(duration_ns: int) -> int:
    return min(limits.health_duration_ms_max, duration_ns // 1_000_000)
