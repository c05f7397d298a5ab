"""The generated reference pages say what the code says."""

import runpy
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def test_reference_pages_are_current() -> None:
    pages = runpy.run_path(str(ROOT / "docs" / "reference" / "generate.py"))["pages"]
    stale = [path.name for path, text in pages() if not path.exists() or path.read_text() != text]
    assert not stale, "run `make docs`"


@pytest.mark.parametrize(
    "row",
    [
        "| `update_start_deadline_ns` | 5m |",
        "| `heartbeat_period_ms_min` | 100ms |",
        "| `proxy_log_lines_per_s` | 2,000 |",
        "| `secret_bytes_max` | 500KiB |",
        "| `network_mtu_bytes_max` | 65,485 |",
        "| `control_port` | 2377 |",
    ],
)
def test_limits_are_shown_with_their_units(row: str) -> None:
    page = runpy.run_path(str(ROOT / "docs" / "reference" / "generate.py"))["limits_page"]()
    assert row in page
    assert "raft_tick_ms" not in page
