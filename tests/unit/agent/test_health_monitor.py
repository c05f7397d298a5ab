"""Docker's rules for health checks, for one container and for many."""

import pytest
from msgspec.structs import replace

from agent.health.check import Check, with_early_checks
from agent.health.health_checks import HEALTH_PROBES_AT_ONCE, HealthChecks, Probe, ProbeFinished
from agent.health.monitor import HealthMonitor
from agent.runtime.runtime import ExecResult
from covey.model.specs import ServiceSpec, UpdateConfig
from covey.model.states import HealthState

H = HealthState
CHECK = Check(
    ("ask",), interval_ms=10_000, timeout_ms=1_000, start_period_ms=5_000, start_interval_ms=1_000, retries=3
)
WELL = ExecResult(0)
SICK = ExecResult(1, "no\n  answer\n")


def ask(monitor: HealthMonitor, at_ms: int, result: ExecResult) -> HealthState:
    monitor.probe_started(at_ms)
    monitor.handle_result(result)
    return monitor.state


def test_one_success_is_enough() -> None:
    monitor = HealthMonitor(CHECK, 0)
    assert ask(monitor, 1_000, WELL) is H.HEALTHY


def test_failures_in_the_start_period_do_not_count() -> None:
    monitor = HealthMonitor(CHECK, 0)
    assert [ask(monitor, at, SICK) for at in range(1_000, 5_000, 500)] == [H.STARTING] * 8
    assert [ask(monitor, at, SICK) for at in (5_000, 15_000, 25_000)] == [H.STARTING, H.STARTING, H.UNHEALTHY]


def test_a_check_started_within_the_start_period_does_not_count_though_it_ends_later() -> None:
    monitor = HealthMonitor(CHECK, 0)
    monitor.probe_started(4_999)
    monitor.handle_result(SICK)
    assert monitor.failures == 0


def test_the_start_period_is_over_with_the_first_success() -> None:
    monitor = HealthMonitor(CHECK, 0)
    ask(monitor, 1_000, WELL)
    assert [ask(monitor, at, SICK) for at in (1_100, 1_200, 1_300)] == [H.HEALTHY, H.HEALTHY, H.UNHEALTHY]


def test_only_failures_in_a_row_count() -> None:
    monitor = HealthMonitor(CHECK, 0)
    for _ in range(5):
        assert ask(monitor, 9_000, SICK) is not H.UNHEALTHY
        assert ask(monitor, 9_000, SICK) is not H.UNHEALTHY
        assert ask(monitor, 9_000, WELL) is H.HEALTHY


def test_the_start_interval_applies_until_healthy_or_the_start_period_is_over() -> None:
    monitor = HealthMonitor(CHECK, 0)
    assert monitor.pause_ms(0) == 1_000
    assert monitor.pause_ms(5_000) == 10_000
    ask(monitor, 1_000, WELL)
    assert monitor.pause_ms(1_000) == 10_000


def test_failures_are_described() -> None:
    monitor = HealthMonitor(CHECK, 0)
    for result, words, how in (
        (SICK, "exit code 1: no answer", "exit code 1"),
        (ExecResult(137), "exit code 137 (signal 9)", "exit code 137 (signal 9)"),
        (
            ExecResult(None, "so far", "it took longer than 1 s"),
            "it took longer than 1 s: so far",
            "it took longer than 1 s",
        ),
    ):
        ask(monitor, 0, result)
        assert (monitor.failure, monitor.failure_kind) == (words, how)
    ask(monitor, 0, WELL)
    assert (monitor.failure, monitor.failure_kind) == ("", "")


def test_checks_start_after_a_pause_and_then_after_each_result() -> None:
    checks = HealthChecks()
    checks.begin("t1", CHECK, 100)
    assert (checks.due_probes(1_099), checks.wake_ms) == ([], 1_100)
    assert (checks.due_probes(1_100), checks.wake_ms) == ([Probe("t1", ("ask",), 1_000)], None)
    assert checks.due_probes(50_000) == [], "one at a time"
    assert checks.handle_result(ProbeFinished("t1", WELL), 1_500) is checks.monitors["t1"]
    assert checks.wake_ms == 11_500


def test_a_check_that_could_not_run_changes_nothing_and_is_repeated() -> None:
    checks = HealthChecks()
    checks.begin("t1", CHECK, 0)
    for at_ms in range(1_000, 200_000, 10_000):
        checks.due_probes(at_ms)
        monitor = checks.handle_result(ProbeFinished("t1", None, "disk full"), at_ms)
        assert monitor is not None
        assert (monitor.state, monitor.failures) == (H.STARTING, 0)


def test_a_late_result_frees_its_place() -> None:
    checks = HealthChecks()
    checks.begin("t1", CHECK, 0)
    checks.due_probes(1_000)
    checks.end("t1")
    assert checks.running == {"t1"}
    assert checks.handle_result(ProbeFinished("t1", SICK), 2_000) is None
    assert checks.running == set()
    assert checks.due_probes(10_000_000) == []


def test_the_number_of_parallel_checks_is_limited() -> None:
    checks = HealthChecks()
    names = [f"t{number:03}" for number in range(500)]
    for name in names:
        checks.begin(name, CHECK, 0)
    asked: list[str] = []
    under_way = [probe.task_id for probe in checks.due_probes(1_000)]
    while under_way:
        assert len(under_way) <= HEALTH_PROBES_AT_ONCE
        asked += under_way
        for task_id in under_way:
            checks.handle_result(ProbeFinished(task_id, WELL), 1_000)
        under_way = [probe.task_id for probe in checks.due_probes(1_000)]
    assert asked == names


def test_first_checks_after_a_restart_are_spread_over_the_interval() -> None:
    def first_looks() -> list[int]:
        checks, looks = HealthChecks(), []
        for number in range(500):
            checks.take_over(f"task{number}", CHECK, H.HEALTHY, 50_000)
        for at_ms in range(50_000, 60_001, 100):
            looks.append(len(probes := checks.due_probes(at_ms)))
            for probe in probes:
                checks.handle_result(ProbeFinished(probe.task_id, WELL), at_ms)
        return looks

    looks = first_looks()
    assert sum(looks) == 500, "each within the first interval"
    assert max(looks) < 20
    assert looks == first_looks()
    assert HealthChecks().monitors == {}


def test_a_healthy_container_has_no_start_period_after_a_restart() -> None:
    checks = HealthChecks()
    checks.take_over("t1", CHECK, H.HEALTHY, 0)
    for _ in range(3):
        checks.due_probes(100_000)
        checks.handle_result(ProbeFinished("t1", SICK), 0)
    assert checks.monitors["t1"].state is H.UNHEALTHY


HOUR_MS = 3_600_000
HOURLY = replace(CHECK, interval_ms=HOUR_MS, start_period_ms=0)


def with_deadline(check: Check, seconds: int) -> Check:
    config = UpdateConfig(start_deadline_ns=seconds * 10**9)
    return with_early_checks(check, ServiceSpec(update=config, rollback=config))


def first_verdict(check: Check, ready_ms: float) -> tuple[HealthState, int, int | None]:
    """Check a container that is ready at some time. Returns its health, since when, and when it is checked next."""
    checks, now_ms = HealthChecks(), 0
    checks.begin("t1", check, now_ms)
    while checks.monitors["t1"].state is H.STARTING:
        assert checks.wake_ms is not None
        now_ms = checks.wake_ms
        checks.due_probes(now_ms)
        checks.handle_result(ProbeFinished("t1", WELL if now_ms >= ready_ms else SICK), now_ms)
    return checks.monitors["t1"].state, now_ms, checks.wake_ms


@pytest.mark.parametrize(
    "check",
    [
        HOURLY,
        replace(HOURLY, retries=1),
        replace(HOURLY, start_period_ms=5_000),
        replace(HOURLY, start_period_ms=HOUR_MS, start_interval_ms=HOUR_MS),
    ],
)
@pytest.mark.parametrize(("deadline_s", "ready_ms", "seen_ms"), [(300, 292_000, 295_000), (4, 3_000, 3_400)])
def test_a_slow_starter_with_rare_checks_is_healthy_before_the_deadline(
    check: Check, deadline_s: int, ready_ms: int, seen_ms: int
) -> None:
    state, at_ms, next_ms = first_verdict(with_deadline(check, deadline_s), ready_ms)
    assert state is H.HEALTHY
    assert at_ms <= seen_ms
    assert next_ms == at_ms + HOUR_MS


@pytest.mark.parametrize("start_period_ms", [0, 7_500])
def test_early_checks_make_no_container_unhealthy_sooner(start_period_ms: int) -> None:
    check = replace(HOURLY, interval_ms=101_000, start_period_ms=start_period_ms)
    never = float("inf")
    assert first_verdict(with_deadline(check, 300), never) == first_verdict(check, never)


def test_checks_that_fit_the_deadline_get_no_early_ones() -> None:
    assert with_deadline(CHECK, 300) == CHECK
    assert with_deadline(HOURLY, 0) == HOURLY
