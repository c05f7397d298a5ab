"""The page and the README say what a run of the benchmarks measured, and what it did not."""

import msgspec

from tests.bench import pages
from tests.bench.figures import COVEY, DOCKER, Benchmark, Run

README = "# Covey\n\n## Figures\n\nold\n\n## Documentation\n"


def complete_run() -> Run:
    run = Run("2026-01-01", "abc", "2 cores", load=0.0, quick=False, versions={"Docker Engine": "20.10.24"})
    run.benchmarks = [Benchmark(file, "test_it", "A workload.", problem="") for file in pages.SECTIONS]
    first = run.benchmarks[0]
    first.headlines = {"start": "start on both", "lost": "lost by Covey"}
    first.add("start", COVEY, "s", 1.0, 2.0, 6.0)
    first.add("start", DOCKER, "s", 24.0)
    first.add("lost", COVEY, "of 100", 0)
    return msgspec.json.decode(msgspec.json.encode(run), type=Run)


def test_a_complete_run_has_its_medians_and_no_warning() -> None:
    page, readme = pages.performance_page(complete_run(), ""), pages.readme(complete_run(), README, "")
    assert "| start | 2.0 s (1.0 to 6.0) | 24.0 s |" in page
    assert "| start on both | 2.0 s | 24.0 s |\n| lost by Covey | 0 of 100 | not measured |" in readme
    assert "Docker Engine 20.10.24" in readme
    assert "A workload. Measured 1 to 3 times, Docker Swarm once." in page
    assert "old" not in readme
    assert not [word for word in ("Missing", "incomplete", "quick run") if word in page + readme]


def test_what_failed_or_did_not_run_is_named_and_the_rest_stays() -> None:
    run = complete_run()
    run.benchmarks[0].problem = "it failed (TimeoutError)"
    run.benchmarks[1] = Benchmark(run.benchmarks[1].file, "test_later")
    absent = run.benchmarks.pop()
    page = pages.performance_page(run, "")
    assert "**Incomplete**: `test_it` in `tests/bench/test_one_node.py`: it failed (TimeoutError)." in page
    assert "| start | 2.0 s" in page
    assert "**Missing**: `test_later` in `tests/bench/test_three_nodes.py`: the run ended before it." in page
    assert f"`tests/bench/{absent.file}` was not part of this run" in page
    assert "Figures are missing in: One node; Three nodes;" in pages.readme(run, README, "")


def test_a_quick_run_is_marked() -> None:
    run = complete_run()
    run.quick = True
    assert "quick run" in pages.performance_page(run, "")
    assert "quick run" in pages.readme(run, README, "")
