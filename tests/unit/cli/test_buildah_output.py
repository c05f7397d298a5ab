"""What users see of a build. The logs have the lines of buildah 1.28; `tests/e2e` runs the real one."""

import json
import threading
from pathlib import Path

import pytest

from covey import limits
from covey.builds.buildah_health import start_interval_of, with_start_interval
from covey.builds.buildah_output import BuildahOutput
from covey.builds.cache_lock import cache_lock
from covey.builds.dockerfile import parse
from covey.builds.stage_state import StageBase
from covey.errors import FailedPrecondition, InvalidArgument
from tests.support.images.fake_store import Machine

CACHED = f"--> Using cache {'0' * 64}\n"


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    (tmp_path / "context").mkdir()
    return Machine(tmp_path)


def shown(
    machine: Machine, text: str, prints: dict[str, str], *, until: str = "", end: str = ""
) -> tuple[list[str], BuildahOutput]:
    """Run the steps, up to the one that begins with `until`. Each `prints` what its beginning is the key of."""
    steps, output, said = machine.steps(text), BuildahOutput(parse(text)), ""
    output.begin(steps.given, {"/copy/context": "."})
    for stage in parse(steps.text()).stages:
        triggers = machine.base.triggers
        for number, step in enumerate(map(str, (stage.start, *triggers, *stage.steps)), 1):
            said += output.add(f"[1/9] STEP {number}/9: {step}\n")
            said += output.add("".join(each for start, each in prints.items() if step.startswith(start)))
            if until and step.startswith(until):
                return (said + output.end(has_failed=True)).splitlines(), output
    return (said + output.add(end) + output.end(has_failed=False)).splitlines(), output


def test_each_step_is_shown_once_as_it_was_written(machine: Machine) -> None:
    machine.write("d/a.txt")
    one = ["FROM a AS one", "ARG V", "VOLUME /v", "WORKDIR /app", "COPY --link **/*.txt ./", "COPY none* /"]
    two = ["FROM one", "RUN --mount=type=cache,target=/tmp,sharing=locked make", "EXPOSE 1-2"]
    text = "\n".join(("FROM a AS unused", *one, *two))
    wanted = [f"[one] STEP {at}/6: {each}" for at, each in enumerate(one, 1)]
    wanted += [f"[stage-2] STEP {at}/3: {each}" for at, each in enumerate(two, 1)]
    assert shown(machine, text, {})[0] == wanted


def test_a_step_is_cached_if_its_last_part_is(machine: Machine) -> None:
    text = "FROM a\nWORKDIR /app\nRUN make"
    assert shown(machine, text, {"ARG": CACHED, "WORKDIR": CACHED, "COPY": CACHED})[0][1:] == [
        *("STEP 2/3: WORKDIR /app", "--> Using cache", "STEP 3/3: RUN make")
    ]
    assert "--> Using cache" not in shown(machine, text, {"ARG": CACHED})[0]


def test_the_output_of_steps_stays_and_that_of_buildah_goes(machine: Machine) -> None:
    own = ["STEP 1/2: FROM other", "STEP 7/9: RUN b", "Error: own", "COMMIT"]
    prints = {
        "FROM": 'time="now" level=warning msg="missing \\"TARGETARCH\\" build argument. Try adding"\n',
        "RUN a": "/copy/context/x\nno end",
        "RUN b": "".join(f"{each}\n" for each in own),
    }
    end = "COMMIT app\n[Warning] one or more build args were not consumed: [COVEY_LABEL_0 TYPO V]\n"
    end += "Successfully tagged app\n"
    assert shown(machine, "FROM b\nARG V\nFROM a\nRUN a\nRUN b", prints, end=end)[0][1:] == [
        *("[stage-1] STEP 2/3: RUN a", "./x", "no end", "[stage-1] STEP 3/3: RUN b", *own),
        "Note: the build argument TYPO has no effect, as no ARG names it",
    ]


def test_a_line_without_an_end_is_shown_at_once_unless_it_begins_a_step(machine: Machine) -> None:
    text = "FROM a\nRUN make"
    output = BuildahOutput(parse(text))
    output.begin(machine.steps(text).given, {})
    assert output.add("STEP 1/3: FROM a AS cov") == ""
    assert output.add("ey-0\n") == "STEP 1/2: FROM a\n"
    assert output.add("50%\r") == "50%\r"


def test_triggers_belong_to_the_base(machine: Machine) -> None:
    machine.base = StageBase("1", triggers=("RUN make",))
    assert shown(machine, "FROM a\nRUN test", {})[0] == [
        *("STEP 1/2: FROM a", "STEP 1/2: ONBUILD RUN make", "STEP 2/2: RUN test")
    ]
    failed = shown(machine, "FROM a\nRUN test", {}, until="RUN make")[1]
    assert failed.failure("Error: no")[0] == "line 1 of the Dockerfile (ONBUILD RUN make of the base): no"


_MISSING = 'checking on sources under "/var/lib/store/1": copier: stat: "/x": no such file or directory'


@pytest.mark.parametrize(
    ("step", "error", "reason"),
    [
        ('RUN echo "a": b', "while running runtime: exit status 3", "exit code 3"),
        ("COPY x /", _MISSING, "x is not in the build context, or .dockerignore names it"),
        ("COPY --from=one /x /", _MISSING, "/x is not in --from=one"),
        ("COPY --from=one /x* /", _MISSING.replace('"/x"', '["/x*"]'), "/x* is not in --from=one"),
        ("COPY y /", 'cannot read "/copy/context/y"', 'cannot read "./y"'),
    ],
)
def test_a_failure_names_the_line(machine: Machine, step: str, error: str, reason: str) -> None:
    output = shown(machine, f"FROM a AS one\nFROM a\n\n# why\n{step}\nRUN later", {}, until=step)[1]
    said = output.failure(f'Error: building at STEP "{step}": {error}\n')[0]
    assert said == f"line 5 of the Dockerfile ({step}): {reason}"


@pytest.mark.parametrize("step", ["ENV A", "LABEL a=1 b", "ENV =1"])
def test_a_step_that_cannot_be_read_is_found(machine: Machine, step: str) -> None:
    output = BuildahOutput(parse(text := f'FROM a\nENV A b\nLABEL a="1 2" b=\n{step}'))
    output.begin(machine.steps(text).given, {})
    said = output.failure("Error: parsing main Dockerfile: /build/Dockerfile: wrong\n")[0]
    assert said == f"line 4 of the Dockerfile ({step}): wrong"


@pytest.mark.parametrize("target", ["/b", "${V%x}"])
def test_buildah_gets_no_locks(machine: Machine, target: str) -> None:
    mounts = f"--mount=type=cache,dst=/a,sharing=locked --mount=sharing=Private,type=cache,dst={target}"
    steps = machine.steps(f"FROM a\nRUN {mounts} true")
    assert steps.locks_caches
    assert "sharing" not in steps.text()
    assert not machine.steps("FROM a\nRUN --mount=type=cache,dst=/a,sharing=shared true").locks_caches


def test_builds_with_locked_caches_take_turns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    has_run = threading.Event()

    def build() -> None:
        with cache_lock(tmp_path / "lock"):
            has_run.set()

    with cache_lock(tmp_path / "lock"):
        (waiting := threading.Thread(target=build)).start()
        assert not has_run.wait(0.1)
        monkeypatch.setattr(limits, "build_wait_s", 0.0)
        with pytest.raises(FailedPrecondition, match="sharing=locked"):
            build()
    waiting.join()
    assert has_run.is_set()


@pytest.mark.parametrize(
    ("of_base", "steps", "wanted"),
    [
        (0, "HEALTHCHECK --start-interval=2s CMD true", 2_000_000_000),
        (0, "HEALTHCHECK --start-interval=2s CMD true\nFROM one\nHEALTHCHECK CMD true", 0),
        (7, "RUN true", 7),
        (7, "HEALTHCHECK NONE", 0),
    ],
)
def test_the_start_interval_passes_an_old_buildah(
    machine: Machine, of_base: int, steps: str, wanted: int
) -> None:
    machine.base = StageBase("1", start_interval_ns=of_base)
    given = machine.steps(f"FROM a AS one\n{steps}")
    assert "--start-interval" not in given.text()
    assert not given.lacks
    key, value = given.text().splitlines()[-1].removeprefix("LABEL ").split("=")
    built = {"config": {"Labels": {key: value, "own": "1"}, "Healthcheck": {"Test": ["CMD", "true"]}}}
    config = json.loads(with_start_interval(json.dumps(built).encode()))["config"]
    assert (start_interval_of(config), config["Labels"]) == (wanted, {"own": "1"})
    assert "LABEL" not in machine.steps(f"FROM a AS one\n{steps}", (1, 39)).text()


def test_a_wrong_start_interval_is_named(machine: Machine) -> None:
    with pytest.raises(InvalidArgument, match="line 2 of the Dockerfile: 'soon' is not a duration"):
        machine.steps("FROM a\nHEALTHCHECK --start-interval=soon CMD true")
