"""The page and the README say what a run of the benchmarks measured, and what it did not."""

import re

import msgspec
import pytest

from tests.bench import comparison, pages
from tests.bench.figures import COVEY, DOCKER, NOMAD, NOT_RUN, SKIPPED, Benchmark, Run

README = "# Covey\n\n## Figures\n\nold\n\n## Documentation\n"
LEVEL = "level: the ranges overlap"
START, WRITES = "create 100 tasks", "services created per second, one client"


def complete_run() -> Run:
    run = Run("2026-01-01", "abc", "2 cores", load=0.0, quick=False, versions={"Docker Engine": "20.10.24"})
    run.benchmarks = [Benchmark(file, "test_it", "A workload.", problem="") for file in pages.SECTIONS]
    first = run.benchmarks[0]
    first.test = "test_start"
    first.add(START, COVEY, "s", 1.0, 2.0, 6.0)
    first.add(START, DOCKER, "s", 24.0)
    of_file(run, "test_requests_lost.py").add("requests lost", COVEY, "of 100", 0)
    return msgspec.json.decode(msgspec.json.encode(run), type=Run)


def of_file(run: Run, file: str) -> Benchmark:
    return next(each for each in run.benchmarks if each.file == file)


def with_nomad(seconds: float) -> Run:
    run = complete_run()
    nomad = of_file(run, "test_nomad.py")
    nomad.beside, nomad.workload = "test_start", "What differs."
    nomad.add(START, NOMAD, "s", seconds)
    return run


def test_a_complete_run_has_its_medians_and_no_warning() -> None:
    page, readme = pages.performance_page(complete_run(), ""), pages.readme(complete_run(), README, "")
    assert "| create 100 tasks | 2.0 s (1.0 to 6.0) | 24.0 s |" in page
    assert "| start 100 containers on one node | 2.0 s | 24.0 s | |" in readme
    assert "Covey lost 0 of 100 requests" in readme
    assert "Docker Engine 20.10.24" in readme
    assert "A workload. Measured 3 times, Docker Swarm once." in page
    assert "old" not in readme
    assert not [word for word in ("Missing", "incomplete", "quick run") if word in page + readme]


def test_the_figures_of_nomad_stand_once_beside_the_others() -> None:
    page = pages.performance_page(with_nomad(50.0), "")
    assert "| create 100 tasks | 2.0 s (1.0 to 6.0) | 24.0 s | 50.0 s |" in page
    assert page.partition("## One node")[2].count("50.0 s") == 1
    assert "Measured 3 times, Docker Swarm once, Nomad once." in page
    assert "## Nomad\n\nWhat differs." in page


@pytest.mark.parametrize(("nomad_s", "side"), [(50.0, "ahead"), (6.0, LEVEL), (1.5, LEVEL), (0.95, "behind")])
def test_covey_is_ahead_only_if_it_beats_every_peer_every_time(nomad_s: float, side: str) -> None:
    row = f"| start 100 containers on one node | 2.0 s | 24.0 s | {nomad_s} s |"
    table = f"| Covey is {side} | Covey | Docker Swarm | Nomad | Benchmark |\n|---|---|---|---|---|\n{row} One node |\n\n"
    assert table in pages.performance_page(with_nomad(nomad_s), "", ())
    assert f"{row} {side.partition(':')[0]} |" in pages.readme(with_nomad(nomad_s), README, "")


def test_a_lower_rate_is_behind_and_another_peer_is_named() -> None:
    run = complete_run()
    for file, row, column, value in (
        ("test_managers.py", WRITES, COVEY, 38),
        ("test_managers.py", WRITES, DOCKER, 86),
        ("test_route_speed.py", "HTTP/1.1", "Covey (HAProxy 2.6)", 187),
        ("test_route_speed.py", "HTTP/1.1", "Traefik 3", 114),
        ("test_route_speed.py", "with a full handshake", "Covey (HAProxy 2.6)", 999),
    ):
        of_file(run, file).add(row, column, "", value)
    summary = pages.performance_page(run, "").partition("## One node")[0]
    behind = summary.partition("| Covey is behind |")[2]
    assert f"| {WRITES} | 38 | 86 | | [Three managers](#three-managers) |" in behind
    assert "| 187 | | Traefik 3: 114 |" in behind
    assert "999" not in summary, "without a peer, a row is on neither side"


@pytest.mark.parametrize(("problem", "missing"), [(SKIPPED, []), ("it failed (Failed)", ["Nomad"])])
def test_a_run_is_complete_without_nomad_but_not_if_it_failed(problem: str, missing: list[str]) -> None:
    run = complete_run()
    of_file(run, "test_nomad.py").problem = problem
    assert pages.missing(run) == missing
    assert ("Nomad was not measured" in pages.performance_page(run, "")) == (not missing)


def test_each_row_of_the_readme_is_found_in_the_published_run() -> None:
    """Else a row that a benchmark has renamed would silently leave the README."""
    run = pages.read(pages.RESULTS)
    benchmarks = [each for each in pages.side_by_side(run) if not each.problem]
    for row in comparison.ROWS:
        ran = [each for each in benchmarks if each.file == row.file]
        if len({figure.column for each in ran for figure in each.figures}) > 1:  # else no peer was installed
            assert comparison.compare(row, ran) or pages.missing(run), row  # an incomplete run says so
            for size in re.findall(r"\d+ MB", row.words):
                assert any(size in each.workload for each in ran), row


def test_what_failed_or_did_not_run_is_named_and_the_rest_stays() -> None:
    run = complete_run()
    run.benchmarks[0].problem = "it failed (TimeoutError)"
    of_file(run, "test_three_nodes.py").test = "test_later"
    of_file(run, "test_three_nodes.py").problem = NOT_RUN
    absent = run.benchmarks.pop()
    page = pages.performance_page(run, "", ["test_one_node.py"])
    assert "**Incomplete**: `test_start` in `tests/bench/test_one_node.py`: it failed (TimeoutError)." in page
    assert "| create 100 tasks | 2.0 s" in page
    assert "**Missing**: `test_later` in `tests/bench/test_three_nodes.py`: the run ended before it." in page
    assert f"`tests/bench/{absent.file}` was not part of this run" in page
    assert "Figures are missing in: One node; Three nodes;" in pages.readme(run, README, "")


def test_only_the_sections_that_other_pages_cite_are_shown() -> None:
    run = complete_run()
    of_file(run, "test_requests_lost.py").workload = "As on [one node](#one-node)."
    links = [
        "[a](../reference/performance.md#requests-lost)",
        "[b](performance.md#the-covey-command) [c](costs.md#dns)",
    ]
    page = pages.performance_page(run, "", pages.cited(links))
    assert re.findall("## (.*)", page.partition("## Runs")[2]) == ["Requests lost", "The `covey` command"]
    assert "As on [one node](performance.json)." in page


def test_every_row_in_which_covey_is_behind_is_shown_once_without_its_section() -> None:
    run = with_nomad(0.5)
    for file, row, ours, peer in (
        ("test_aged_node.py", "a new cost", f"{COVEY}, large", f"{DOCKER}, large"),
        ("test_backup_speed.py", "a new backup", COVEY, "`tar` piped to `restic`"),
        ("test_managers.py", "new things per second", COVEY, DOCKER),
    ):
        of_file(run, file).add(row, ours, "", 9)
        of_file(run, file).add(row, peer, "", 3)
    page = pages.performance_page(run, "", ())
    assert "| a new cost (large) | 9 | 3 | | An aged node |" in page
    assert "| a new backup | 9 | | `tar` piped to `restic`: 3 | Scheduled backups |" in page
    assert "new things" not in page
    assert page.count("0.50 s") == 1


def test_the_worst_of_dockers_reads_stands_for_those_of_its_kind_and_size() -> None:
    run = complete_run()
    for command, size, ours, peer in (
        ("ps --all", "large", 90, 30),
        ("volume ls", "large", 8, 2),
        ("volume ls", "small", 7, 2),
        ("inspect NAME", "large", 6, 2),
    ):
        of_file(run, "test_aged_node.py").add(f"`docker {command}`", f"{COVEY}, {size}", "", ours)
        of_file(run, "test_aged_node.py").add(f"`docker {command}`", f"{DOCKER}, {size}", "", peer)
    assert re.findall(r"\| (.*) \| An aged node \|", pages.performance_page(run, "", ())) == [
        "Docker's lists, the worst of 2: `docker volume ls` (large) | 8 | 2",
        "`docker volume ls` (small) | 7 | 2",
        "`docker inspect NAME` (large) | 6 | 2",
    ]


def test_tables_of_one_file_from_different_runs_are_told_apart() -> None:
    run = complete_run()
    run.benchmarks.append(
        older := Benchmark("test_one_node.py", "test_stop", problem="", origin="2025-12-31")
    )
    older.add("stop", COVEY, "s", 1.0)
    page = pages.performance_page(run, "", ())
    assert "| 2025-12-31 | One node (`test_one_node.py`: `test_stop`) |" in page
    assert "`abc`, load average 0.0 | One node (`test_one_node.py`: `test_start`);" in page


def test_a_quick_run_is_marked() -> None:
    run = complete_run()
    run.quick = True
    assert "quick run" in pages.performance_page(run, "")
    assert "quick run" in pages.readme(run, README, "")


@pytest.mark.parametrize("was_quick", [False, True])
def test_a_run_of_some_files_keeps_the_other_tables_and_names_their_run(was_quick: bool) -> None:
    run = complete_run()
    run.quick = was_quick
    for commit in ("def", "ghi"):
        again = Benchmark("test_requests_lost.py", "test_it", "Again.", problem="")
        again.add("requests lost", COVEY, "of 200", 0)
        earlier, run = run, Run("2026-02-02", commit, "2 cores", load=0.0, quick=False, benchmarks=[again])
        run.keep_others(earlier)
    page = " ".join(pages.performance_page(run, "").split())
    assert "0 of 200" in page
    assert "0 of 100" not in page
    runs = re.findall(r"commit `(\w+)`, load average 0.0 \| ([\w ]+) ", page)
    assert runs == [("ghi", "Requests lost")] + [("abc", "One node")] * (not was_quick)
    assert bool(pages.missing(run)) == was_quick


def test_the_rows_of_the_readme_were_measured_three_times_on_each_side() -> None:
    run = pages.read(pages.RESULTS)
    for row in (each for each in comparison.ROWS if each.is_headline):
        found = comparison.compare(row, pages.side_by_side(run))
        assert found, row
        assert min(len(each.values) for each in (found.ours, *found.peers.values())) >= 3, row
