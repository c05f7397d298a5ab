"""Writes docs/reference/performance.md and the README's figures from the JSON of one run. `make docs` calls it.

The text here has no measured numbers, but those of the emulator. Each table's workload is described by the test that
measures it. The page has only the sections that other pages link to. Run as a module, this prints all of them.
"""

import re
import textwrap
from collections.abc import Collection, Iterable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from tests.bench import comparison
from tests.bench.figures import (
    COVEY,
    DOCKER,
    NOMAD,
    SKIPPED,
    Benchmark,
    Figure,
    Run,
    median,
    table,
    table_row,
)

RESULTS = Path(__file__).parents[2] / "docs/reference/performance.json"
_NOMAD_FILE = "test_nomad.py"  # a run without it is complete
# As printed by tests/vm/test_encryption.py, which writes no file.
_EMULATED = (
    "**The kernel's WireGuard, emulated**: in `make vm`, this benchmark gave one TCP stream 4.4 % (2.1 to 8.6) of "
    "plain VXLAN's throughput, and round trips 72 % (41 to 120) of its rate. That guest has one emulated processor "
    "without AVX, on which ciphers are very slow, and its host was busy. Real hardware has not been measured."
)

# The files of the benchmarks, in the order in which they run, each with its heading and what follows its tables.
SECTIONS = {
    "test_one_node.py": (
        "One node",
        "Starting many containers is limited by CPU time. To see the stages of one start, [ask the "
        "cluster](../how-to/troubleshoot.md#a-start-or-an-update-is-slow).",
    ),
    "test_single_containers.py": (
        "Single containers",
        "[Where their time goes](../explanation/architecture.md#where-time-and-memory-go).",
    ),
    "test_aged_node.py": (
        "An aged node",
        "Other work on the machine inflates CPU times, and not evenly: if the load average of a run is above the number "
        "of cores, rely only on large differences. Each command runs once before it is measured. Docker's starts "
        "and stops grow mostly with the host's connections and descriptors. "
        "[What still grows](../explanation/architecture.md#where-time-and-memory-go).",
    ),
    "test_build_speed.py": ("Building a changed line", ""),
    "test_runtimes.py": ("runc and crun", ""),
    "test_three_nodes.py": (
        "Three nodes",
        "Covey stops a task only after all nodes have stopped sending it connections "
        "([how](../how-to/update-and-roll-back.md#stopping-a-task-without-losing-requests)). These tasks have no "
        "open connections to wait for.",
    ),
    "test_managers.py": (
        "Three managers",
        "The times after a power loss, here and above, mostly show each product's default timeouts.",
    ),
    "test_large_configs.py": (
        "Large configs on slow links",
        "[Slow links and disks](../explanation/architecture.md#slow-links-and-disks) says what the managers tolerate.",
    ),
    _NOMAD_FILE: (
        "Nomad",
        "Nomad does less than the other two here: it has no overlay network and no DNS, and by default neither TLS nor "
        "access control. Its timeouts are the defaults. Its restart delay is 0 and its reschedule delay the least that "
        "it takes, 5 s; its jobs have no deployment. It uses its Docker driver with the same Docker Engine, and is "
        "asked through its own API, in the same run but after the others. Its hosts have no route out, and its cloud "
        "fingerprinters, update check, and use of Consul and Vault are off.",
    ),
    "test_last_release.py": ("Compared with the last release", ""),
    "test_requests_lost.py": (
        "Requests lost",
        "**An overloaded machine can lose requests.** A task waits only for a limited time until all nodes have stopped "
        "sending it connections, and a very busy node can take longer. The agent's log says when that happened. Here "
        "the clients and all nodes share the processors, so this workload can overload a slow machine.",
    ),
    "test_short_outages.py": (
        "Short outages",
        "Docker Swarm tolerates longer outages because it takes longer to notice a dead node. Covey does the same with "
        "[a longer heartbeat period](../explanation/architecture.md#short-outages).",
    ),
    "test_placing_speed.py": (
        "Placing tasks",
        "For other sizes: `.venv/bin/python -m tests.bench.placing real NODES TASKS`.",
    ),
    "test_many_nodes.py": (
        "Many nodes",
        "[Scale](../explanation/architecture.md#how-large-a-cluster-can-be) says what limits these. For other sizes: "
        "`.venv/bin/python -m "
        "tests.bench.large_cluster NODES TASKS`.",
    ),
    "test_network_speed.py": (
        "Networks",
        f"{_EMULATED}\n\n"
        "Where `net.bridge.bridge-nf-call-iptables` is 1 (Docker sets it), frames of the routing mesh pass the host's "
        "firewall a second time on the task's node. Covey does not change this setting in the host's own namespace.",
    ),
    "test_route_speed.py": (
        "Routes",
        "[What a request costs](../how-to/serve-https.md#what-a-request-costs) explains these.",
    ),
    "test_image_speed.py": ("Images without a registry", ""),
    "test_backup_speed.py": (
        "Scheduled backups",
        "Each call of restic first derives a key, for about half a second of CPU time. A backup by hand takes six calls, "
        "and a scheduled one five; the first of a series takes six more. `covey backup ls` takes one, and one for each "
        "series.",
    ),
    "test_standbys.py": ("Standby copies", ""),
    "test_idle_volumes.py": ("Many volumes at rest", ""),
    "test_features.py": ("Features at two sizes", ""),
    "test_switch_speed.py": ("Switches after a loss", ""),
    "test_usage_history.py": ("The usage history", ""),
    "test_dns_speed.py": ("DNS", ""),
    "test_forming.py": ("Forming a cluster", ""),
    "test_command_speed.py": ("The `covey` command", ""),
    "test_store_speed.py": ("The store", ""),
    "test_gateway_speed.py": ("Docker's API in a large cluster", ""),
    "test_table_speed.py": ("Large networks", ""),
    "test_stalls.py": ("A busy leader", ""),
}

_INTRODUCTION = (
    "This page has a summary, with everything in which Covey is behind, and the tables that other pages cite. "
    "[performance.json](performance.json) has every measurement with its workload, and [Runs](#runs) says when each "
    "benchmark ran. [Where time and memory go](../explanation/architecture.md#where-time-and-memory-go) explains the "
    "figures. Unless a row says "
    "otherwise, the clusters have `--plain-networks`, as the peers do by default."
)
_REMAINING = (
    "Covey is also behind in these rows. The figures of an aged node are its CPU time, without the client's. The large "
    "node has 300 services and 500 exited containers, and the small one a tenth of that. Of Docker's reads of one "
    "object, and of its lists, only the one with the largest factor is shown."
)
_COMMANDS = """\
```
make bench                          # as root, on an idle machine: measure, then write this page and the README's figures
COVEY_BENCH_QUICK=1 make bench      # small workloads, to try the benchmarks themselves
make bench ONLY=tests/bench/test_one_node.py                  # measure some files again, and keep the other tables
.venv/bin/python -m pytest -s tests/bench/test_one_node.py    # measure one file, print its tables, and write nothing
.venv/bin/python -m tests.bench.pages                         # print all stored tables, with their workloads
```"""
_METHOD = (
    "A cell has the median and, below the summary, the range in brackets. No benchmark asserts a time.",
    "Different runs may be from machines that differ threefold in speed. Compare only within a benchmark.",
    "All nodes of a cluster share the one machine, so three nodes are not three times as fast as one.",
    "**Every figure of Docker Swarm was measured side by side**: both clusters run at the same time, and the same code "
    "measures them in turn, through Docker's API, each once both are idle. An empty cell was not measured. The Docker "
    "Engine is Debian 13's, with that release's containerd, runc and libraries; they are unpacked into the folder "
    "`build`, not installed. Covey uses the machine's own runc.",
    "In those comparisons a task runs `sleep`, from an image that is already on the node, on one overlay network. It has "
    "no published port, reservation, health check or restart delay, and is stopped by SIGKILL. Its service has no "
    "virtual address (`dnsrr`), for which Docker needs IPVS in the kernel. CPU time is that of everything on the nodes: "
    "daemons, runtime and containers.",
    "[Nomad](#nomad) and Traefik are measured if `nomad` and `traefik` are on `PATH`. conda-forge has both: `micromamba "
    "create -p ./build/peers -c conda-forge nomad traefik`, then `PATH=$PATH:$PWD/build/peers/bin make bench`.",
)
_REQUESTS_LOST = (
    "In updates, a rollback, scaling, a drain and a restart, Covey lost {} requests to published ports, virtual "
    "addresses and `tasks.NAME` (an "
    "[overloaded machine](docs/reference/performance.md#requests-lost) can lose some). No peer was measured."
)
_README_FIGURES = re.compile(r"(?<=^## Figures\n).*?(?=^## )", re.MULTILINE | re.DOTALL)


def read(file: Path) -> Run:
    return msgspec.json.decode(file.read_bytes(), type=Run)


def cited(texts: Iterable[str]) -> set[str]:
    """Return the files of the benchmarks whose sections these pages link to."""
    anchors = {anchor for text in texts for anchor in re.findall(r"\bperformance\.md#([\w-]+)", text)}
    return {file for file in SECTIONS if _anchor(file) in anchors}


def performance_page(run: Run, note: str, shown: Collection[str] = tuple(SECTIONS)) -> str:
    """Return the page, with the sections of the files in `shown`. `note` says that it is generated."""
    benchmarks = side_by_side(run)
    names = {
        file: f"[{heading}](#{_anchor(file)})" if file in shown else heading
        for file, (heading, _) in SECTIONS.items()
    }
    blocks = ["# Performance", note, _wrap(_INTRODUCTION), *_warnings(run), *_problems(benchmarks)]
    blocks += ["## Where Covey is ahead, and behind", *comparison.tables(benchmarks, names)]
    if remaining := comparison.remaining_behind(benchmarks, names):
        blocks += [_wrap(_REMAINING), remaining]
    blocks += ["## Method", _COMMANDS, "\n".join(_wrap(f"- {point}", "  ") for point in _METHOD)]
    blocks += ["## Runs", *_runs(run)]
    blocks += [block for file in SECTIONS if file in shown for block in _section(file, benchmarks)]
    page = "\n\n".join(blocks) + "\n"
    for file in SECTIONS.keys() - shown:  # a workload may refer to one that is left out
        page = page.replace(f"](#{_anchor(file)})", "](performance.json)")
    return page


def side_by_side(run: Run) -> list[Benchmark]:
    """Return the benchmarks, with the figures of each that belongs `beside` another moved there, if the run has that."""
    benchmarks = [replace(each, figures=list(each.figures)) for each in run.benchmarks]
    tables = {each.test: each for each in benchmarks if each.figures and not each.beside}
    for each in benchmarks:
        if each.beside in tables:
            files = [other.file for other in benchmarks if other.test == each.beside]
            assert len(files) == 1, f"rename {each.beside} in all but one of {', '.join(files)}"
            tables[each.beside].figures += each.figures
            each.figures = []
    return benchmarks


def readme(run: Run, text: str, note: str) -> str:
    """Return the README's `text` with a new section "Figures"."""
    about = f"All nodes ran on one machine ({run.machine}), with plain networks."
    if docker := run.versions.get("Docker Engine"):
        about += f" Docker Swarm is Debian 13's Docker Engine {docker}, measured side by side by the same API requests."
    if nomad := run.versions.get(NOMAD):
        about += (
            f" Nomad {nomad} uses that engine, without an overlay network or TLS "
            "([what else differs](docs/reference/performance.md#nomad))."
        )
    about += (
        " An empty cell was not measured. See [more figures, and the method](docs/reference/performance.md), and "
        "[what they consist of](docs/explanation/architecture.md#where-time-and-memory-go)."
    )
    blocks = [note, _wrap(about), *_warnings(run), comparison.headlines(side_by_side(run))]
    blocks += [
        _wrap(_REQUESTS_LOST.format(median(lost)))
        for each in run.benchmarks
        if (lost := each.find("requests lost", COVEY))
    ]
    section = "\n\n".join(blocks)
    written, count = _README_FIGURES.subn(lambda _: f"\n{section}\n\n", text)
    assert count == 1, "the README needs one section '## Figures', with another one after it"
    return written


def missing(run: Run) -> list[str]:
    """Return the headings of the sections that lack figures."""
    ran = {each.file for each in run.benchmarks} | {_NOMAD_FILE}
    failed = {
        each.file
        for each in run.benchmarks
        if each.problem and (each.file, each.problem) != (_NOMAD_FILE, SKIPPED)
    }
    return [heading for file, (heading, _) in SECTIONS.items() if file in failed or file not in ran]


def _warnings(run: Run) -> list[str]:
    found = ["**This was a quick run with small workloads: do not rely on its figures.**"] * run.quick
    if headings := missing(run):
        found.append(_wrap(f"**This run is incomplete.** Figures are missing in: {'; '.join(headings)}."))
    return found


def _anchor(file: str) -> str:
    return re.sub(r"[^\w -]", "", SECTIONS[file][0].lower()).replace(" ", "-")


def _problems(benchmarks: list[Benchmark]) -> list[str]:
    """Name what failed or did not run, whether or not its section is shown."""
    ran = {each.file for each in benchmarks} | {_NOMAD_FILE}
    failed = [
        f"**{'Incomplete' if each.figures else 'Missing'}**: `{each.test}` in `tests/bench/{each.file}`: {each.problem}."
        for each in benchmarks
        if each.problem and (each.file, each.problem) != (_NOMAD_FILE, SKIPPED)
    ]
    return failed + [
        f"**Missing**: `tests/bench/{file}` was not part of this run." for file in SECTIONS if file not in ran
    ]


def _runs(run: Run) -> list[str]:
    """Name each run once, with what it measured: whole files, or single tests where a file's runs differ."""
    measured: dict[str, list[str]] = {}
    for file, (heading, _) in SECTIONS.items():
        found = [each for each in run.benchmarks if each.file == file and each.figures]
        for origin in dict.fromkeys(each.origin for each in found):
            tests = [f"`{each.test}`" for each in found if each.origin == origin]
            part = "" if len(tests) == len(found) else f": {', '.join(tests)}"
            measured.setdefault(origin or run.origin(), []).append(f"{heading} (`{file}`{part})")
    versions = ", ".join(f"{name} {version}" for name, version in run.versions.items())
    lines = [table_row("Run", "Benchmarks, and their files in `tests/bench`"), "|---|---|"]
    lines += [table_row(origin, "; ".join(measured[origin])) for origin in sorted(measured, reverse=True)]
    about = (
        f"The machine of the latest run, at commit `{run.commit}`: {run.machine}. The versions last used: {versions}. "
        "A load average is that of the minute before the run."
    )
    return [_wrap(about), "\n".join(lines)]


def _section(file: str, benchmarks: list[Benchmark]) -> list[str]:
    heading, remark = SECTIONS[file]
    found = [each for each in benchmarks if each.file == file]
    blocks = [f"## {heading}"]
    if file == _NOMAD_FILE and all(each.problem == SKIPPED for each in found):
        return [*blocks, "Nomad was not measured in this run."]
    for each in found:
        if each.figures:
            incomplete = " **This table is incomplete.**" if each.problem else ""
            blocks += [_wrap(f"{each.workload} {_how_often(each)}{incomplete}"), "\n".join(table(each))]
        elif each.beside and not each.problem:
            blocks.append(_wrap(each.workload))
    return [*blocks, *map(_wrap, remark.split("\n\n"))] if remark else blocks


def _how_often(benchmark: Benchmark) -> str:
    def times(figures: list[Figure]) -> str:
        low, high = min(len(each.values) for each in figures), max(len(each.values) for each in figures)
        return f"{low} to {high} times" if low < high else {1: "once", 2: "twice"}.get(low, f"{low} times")

    peers = {peer: [each for each in benchmark.figures if peer in each.column] for peer in (DOCKER, NOMAD)}
    ours = [each for each in benchmark.figures if not any(peer in each.column for peer in peers)]
    usual = times(ours or benchmark.figures)
    others = [
        f"{peer} {times(figures)}" for peer, figures in peers.items() if figures and times(figures) != usual
    ]
    return f"Measured {', '.join([usual, *others])}."


def _wrap(text: str, indent: str = "") -> str:
    return textwrap.fill(text, 120, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


if __name__ == "__main__":
    print(performance_page(read(RESULTS), "All sections are printed here."))
