"""An hour of everyday work, after which nothing may still be growing; only `make soak` runs this.

`shop` has what runs all the time, `work` and `events` what is done to it, and `rounds` their order. After each round,
`readings` takes a sample, and `growth` judges them at the end.

Run it after changes to streams, caches or what tasks leave behind. `COVEY_E2E_SEED` repeats the order of the steps.
With `COVEY_SOAK_MINUTES` below 30, growth is not judged: memory that is still warming up would look like a leak.

A lost request fails the soak, unless w2 was cut off or lost power in that phase of the round, or in the 30 s before it.

A process that was restarted cannot be judged. So only the processes of the worker w2 and the manager of m3 may end
during the run. The soak also fails on a step that fails, a traceback in a node's log, or a problem in the last audit.

One leak is planted. `tests/soak/planted` makes the agent of m2 keep 4 MiB, a descriptor, a thread and a task for each
`exec`, up to 1 GiB in an hour. The table shows these four as `GROWS`, and the soak fails if it does not find them.

`build/soak` has the verdicts in `table.txt`, each round's readings in `samples.jsonl`, and the nodes' logs. Compare two
samples to see what piles up. To find the step that causes it, leave only some entries in `WORK` of `work`.
"""

import os
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest

from devcluster.paths import CHECKOUT
from tests.soak.events import ELECTION, EVENTS, NODE_FAILURES
from tests.soak.growth import SAMPLES_MIN, Outcome, Sample, Verdict, judge, table
from tests.soak.losses import Losses
from tests.soak.readings import take_sample
from tests.soak.rounds import FIRST_ROUNDS, Round, rounds
from tests.soak.shop import FAULTY, FAULTY_MANAGER, Shop, open_shop
from tests.soak.vanishing import watching
from tests.soak.work import WORK, browse
from tests.support.clusters.managers import MANAGERS
from tests.support.commands import warm_covey
from tests.support.runs.campaign import SEED

LENGTH_S = 60 * float(os.environ.get("COVEY_SOAK_MINUTES", "60"))
GROWTH_JUDGED_FROM_S = 30 * 60  # in a shorter run, memory that is still warming up looks like a leak
RESULTS = CHECKOUT / "build" / "soak"
AT_ONCE = 4  # kinds of work
PLANTED = {("m2 agent", measure) for measure in ("memory bytes", "descriptors", "threads", "loop tasks")}

pytestmark = [pytest.mark.root, pytest.mark.timeout(LENGTH_S + 3600)]


class Soak:
    """Takes the steps. One that fails is noted in `failures`, and the soak goes on, so that the hour is not lost."""

    def __init__(self, shop: Shop) -> None:
        self.shop = shop
        self.failures = list[str]()
        self._losses = Losses(shop.posts.lost)
        self._began_s = time.monotonic()

    @property
    def at_s(self) -> float:
        return time.monotonic() - self._began_s

    def run(self) -> list[Sample]:
        samples = list[Sample]()
        with (RESULTS / "samples.jsonl").open("wb", buffering=0) as file:
            for each in rounds(SEED, list(WORK), list(EVENTS), MANAGERS):
                self._take(each)
                with self.shop.quiet() as tasks:
                    self._step("check", self.shop.check)
                    sample, details = take_sample(self.shop, tasks, self.at_s)
                self._judge_losses("the quiet moment")
                samples.append(sample)
                file.write(msgspec.json.encode({"sample": sample, "details": details}) + b"\n")
                print(
                    f"{self.at_s:6.0f} s  round {each.number} has ended, at commit {sample.commits}",
                    flush=True,
                )
                if self.at_s >= LENGTH_S and len(samples) >= SAMPLES_MIN:
                    break
        return samples

    def _take(self, round: Round) -> None:
        failures = len(self.failures)
        with ThreadPoolExecutor(AT_ONCE) as pool:
            steps = [
                pool.submit(self._step, f"{name} by {manager}", WORK[name], self.shop, round.number, manager)
                for name, manager in round.work
            ]
            self._step("browse", browse, self.shop)
            for step in steps:
                step.result()
        if len(self.failures) > failures:
            self.shop.remove_other_services()
        self._judge_losses("the work")
        for name in round.events:
            # A leader that steps down drops what it holds, and so would hide its leaks.
            if name != ELECTION or round.number <= FIRST_ROUNDS or self.at_s < LENGTH_S * 0.4:
                self._step(name, self._event, name, round.number)
                self._judge_losses(name)

    def _judge_losses(self, during: str) -> None:
        lost, is_excused = self._losses.take(self.at_s, node_failed=during in NODE_FAILURES)
        if lost:
            text = f"{self.at_s:6.0f} s  {len(lost)} requests were lost during {during}: {lost[:10]}"
            print(text, flush=True)
            if not is_excused:
                self.failures.append(text)

    def _event(self, name: str, number: int) -> None:
        with watching(self.shop):
            EVENTS[name](self.shop, number)
        self.shop.until_whole()

    def _step(self, name: str, step: Callable[..., object], *arguments: object) -> None:
        began_s = self.at_s
        try:
            step(*arguments)
        except (Exception, pytest.fail.Exception) as error:  # noqa: BLE001  the test fails with it at the end
            self.failures.append(f"at {began_s:.0f} s, {name}:\n{traceback.format_exc()}")
            name += f" has FAILED: {str(error)[:1000]}"
        print(f"{began_s:6.0f} s  {self.at_s - began_s:5.1f} s  {name}\n", end="", flush=True)


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    monkeypatch.setenv(warm_covey.STABLE_MS, "100")
    RESULTS.mkdir(parents=True, exist_ok=True)
    print(f"\nThe samples and the logs of the nodes go to {RESULTS}", flush=True)
    with open_shop(tmp_path) as opened:
        yield opened
        for node in opened.dev.config.nodes:
            (RESULTS / f"{node}.log").write_bytes(opened.dev.paths.log(node).read_bytes())


def findings(verdicts: Sequence[Verdict], planted: set[tuple[str, str]]) -> Iterator[str]:
    found = {(each.subject, each.measure) for each in verdicts if each.fails}
    yield from (f"{subject}: {measure}; see the table" for subject, measure in sorted(found - planted))
    yield from (f"the planted leak of {measure} was not found" for _, measure in sorted(planted - found))
    restarted = {each.subject for each in verdicts if each.outcome is Outcome.RESTARTED}
    for subject in sorted(restarted - {f"{FAULTY_MANAGER} manager"}):
        if not subject.startswith(f"{FAULTY} "):
            yield f"{subject} has ended, although no fault has hit it"


def test_nothing_grows_and_no_row_is_lost(shop: Shop) -> None:
    soak, dev = Soak(shop), shop.dev
    verdicts, planted, remark = judge(soak.run()), PLANTED, "The leak of m2's agent is planted."
    if LENGTH_S < GROWTH_JUDGED_FROM_S:
        verdicts = [each for each in verdicts if each.outcome not in (Outcome.STEADY, Outcome.GROWS)]
        planted, remark = set(), "This run is too short to judge growth."
    summary = (
        f"{table(verdicts)}\n\n{remark}\n"
        f"{len(shop.database.acknowledged())} rows, {shop.ca.pebble.issued} certificates by ACME, "
        f"{len(shop.inbox.got('POST'))} notifications, "
        f"{len(shop.posts.answered) + shop.posts.by_http2} requests answered, and {len(shop.posts.lost)} lost.\n"
    )
    print(f"\n{summary}")
    (RESULTS / "table.txt").write_text(summary)
    failures = [*findings(verdicts, planted), *soak.failures]
    assert not failures, "\n".join(failures)
    assert shop.inbox.got("mail")
    assert shop.inbox.got("GET"), "the heartbeat is called"
    dev.until_audit_is_clean()
