"""A plugin of pytest that shows each failure at once: the summary comes late, and never if the run is stopped."""

import pytest


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.failed:  # xdist discards what its workers print
        sections = (f"--- {title}\n{text}" for title, text in report.sections)
        print(f"\n{report.nodeid} failed:", report.longreprtext, *sections, sep="\n", flush=True)
