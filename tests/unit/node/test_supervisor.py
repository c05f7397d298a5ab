from hypothesis import given
from hypothesis import strategies as st

from covey import limits
from covey.statemachine import Tick
from node.supervisor import (
    CHILD_STABLE_MS,
    ChildState,
    ConfigChanged,
    Effect,
    KillProcess,
    ProcessEnded,
    ProcessStarted,
    StartProcess,
    Supervisor,
    TerminateProcess,
    WantedChanged,
)

BOTH = frozenset({"agent", "dns"})


def running() -> Supervisor:
    supervisor = Supervisor()
    assert supervisor.step(WantedChanged(BOTH)) == [StartProcess("agent"), StartProcess("dns")]
    supervisor.step(ProcessStarted("agent", 10))
    supervisor.step(ProcessStarted("dns", 20))
    return supervisor


def test_a_process_is_started_once() -> None:
    supervisor = running()
    assert supervisor.step(WantedChanged(BOTH)) == []
    assert not supervisor.all_stopped()


def test_a_process_that_exits_is_restarted_after_a_delay_that_doubles() -> None:
    supervisor, now, pid = running(), 0, 10
    delays = []
    for pid in range(10, 20):
        assert supervisor.step(ProcessEnded("agent", pid, "exited with code 1")) == []
        due = supervisor.next_due_ms()
        assert due is not None
        assert supervisor.step(Tick(due - 1)) == []
        assert supervisor.step(Tick(due)) == [StartProcess("agent")]
        delays.append(due - now)
        now = due
        supervisor.step(ProcessStarted("agent", pid + 1))
    assert delays[:4] == [100, 200, 400, 800]
    assert delays[-1] == limits.child_backoff_ms_max
    child = supervisor.children["agent"]
    assert (child.restarts, child.last_error) == (10, "exited with code 1")


def test_the_restart_delay_is_reset_after_a_long_run() -> None:
    supervisor = running()
    for _ in range(6):
        supervisor.children["agent"].backoff_ms.take()
    supervisor.step(Tick(CHILD_STABLE_MS))
    supervisor.step(ProcessEnded("agent", 10, "was killed by SIGKILL"))
    assert supervisor.next_due_ms() == CHILD_STABLE_MS + limits.child_backoff_ms_min


def test_a_process_that_cannot_be_started_is_tried_again() -> None:
    supervisor = Supervisor()
    supervisor.step(WantedChanged(frozenset({"agent"})))
    supervisor.step(ProcessEnded("agent", 0, "cannot be started: Not a directory"))
    assert supervisor.step(Tick(100)) == [StartProcess("agent")]


def test_a_process_that_should_not_run_is_stopped_and_then_killed() -> None:
    supervisor = running()
    assert supervisor.step(WantedChanged(frozenset({"dns"}))) == [TerminateProcess("agent", 10)]
    assert supervisor.step(Tick(limits.child_stop_ms)) == [KillProcess("agent", 10)]
    assert supervisor.step(ProcessEnded("agent", 10, "was killed by SIGKILL")) == []
    assert supervisor.children["agent"].state is ChildState.ABSENT
    assert supervisor.next_due_ms() is None


def test_a_stopping_process_is_started_again_after_its_end() -> None:
    supervisor = running()
    supervisor.step(WantedChanged(frozenset()))
    assert supervisor.step(WantedChanged(frozenset({"agent"}))) == []
    assert supervisor.step(ProcessEnded("agent", 10, "exited with code 0")) == [StartProcess("agent")]
    assert supervisor.step(ProcessEnded("dns", 20, "exited with code 0")) == []


def test_a_starting_process_is_stopped_after_its_start() -> None:
    supervisor = Supervisor()
    supervisor.step(WantedChanged(frozenset({"agent"})))
    assert supervisor.step(WantedChanged(frozenset())) == []
    assert supervisor.step(ProcessStarted("agent", 10)) == [TerminateProcess("agent", 10)]


def test_a_process_is_not_restarted_if_it_should_not_run_any_more() -> None:
    supervisor = running()
    supervisor.step(ProcessEnded("agent", 10, "exited with code 1"))
    supervisor.step(WantedChanged(frozenset({"dns"})))
    assert supervisor.step(Tick(100_000)) == []


def test_restarting_all_processes_has_no_delay_and_does_not_count_as_a_failure() -> None:
    supervisor = running()
    assert supervisor.step(ConfigChanged()) == [TerminateProcess("agent", 10), TerminateProcess("dns", 20)]
    assert supervisor.step(ProcessEnded("agent", 10, "exited with code 0")) == [StartProcess("agent")]
    assert supervisor.children["agent"].restarts == 0


class World:
    """Simulates processes, which run until they exit or are killed."""

    def __init__(self) -> None:
        self.supervisor = Supervisor()
        self.alive: dict[str, int] = {}
        self.starting: list[str] = []
        self.next_pid = 1

    def perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case StartProcess(name):
                    assert name not in self.alive, f"two of {name}"
                    assert name not in self.starting, f"two of {name}"
                    self.starting.append(name)
                case TerminateProcess(name, pid) | KillProcess(name, pid):
                    assert self.alive.get(name) == pid, "a signal to what does not run"
                    if isinstance(effect, KillProcess):
                        self.end(name)

    def start_one(self) -> None:
        if self.starting:
            name = self.starting.pop(0)
            self.alive[name] = self.next_pid
            self.next_pid += 1
            self.perform(list(self.supervisor.step(ProcessStarted(name, self.alive[name]))))

    def end(self, name: str) -> None:
        if pid := self.alive.pop(name, 0):
            self.perform(list(self.supervisor.step(ProcessEnded(name, pid, "exited with code 1"))))


STEPS = st.one_of(
    st.frozensets(st.sampled_from("abc")).map(WantedChanged),
    st.just(ConfigChanged()),
    st.just("start"),
    st.sampled_from([("end", name) for name in "abc"]),
    st.integers(0, 20_000),
)


@given(st.lists(STEPS, max_size=60), st.frozensets(st.sampled_from("abc")))
def test_no_process_runs_twice_and_finally_the_right_ones_run(script: list, wanted: frozenset[str]) -> None:
    world, now = World(), 0
    for step in script:
        match step:
            case "start":
                world.start_one()
            case ("end", name):
                world.end(name)
            case int():
                now += step
                world.perform(list(world.supervisor.step(Tick(now))))
            case _:
                world.perform(list(world.supervisor.step(step)))
    world.perform(list(world.supervisor.step(WantedChanged(wanted))))
    for _ in range(20):
        now += limits.child_backoff_ms_max
        world.perform(list(world.supervisor.step(Tick(now))))
        while world.starting:
            world.start_one()
    assert set(world.alive) == wanted
