"""The kernel's limits on neighbours, which all containers of a host share."""

from pathlib import Path

import pytest

from agent.network.io.neighbour_limits import raise_neighbour_limits
from covey import limits


def settings(root: Path, family: str, *bounds: int) -> Path:
    folder = root / family / "neigh/default"
    folder.mkdir(parents=True)
    for number, bound in enumerate(bounds, 1):
        (folder / f"gc_thresh{number}").write_text(f"{bound}\n")
    return folder


def bounds(folder: Path) -> list[int]:
    return [int((folder / f"gc_thresh{number}").read_text()) for number in (1, 2, 3)]


def test_small_limits_are_raised_and_large_ones_stay(tmp_path: Path) -> None:
    most = limits.neighbours_max
    old = settings(tmp_path, "ipv4", 128, 512, 1024)
    new = settings(tmp_path, "ipv6", 128, 2 * most, 2 * most)
    assert raise_neighbour_limits(tmp_path) == ""
    assert bounds(old) == [most // 8, most // 2, most]
    assert bounds(new) == [most // 8, 2 * most, 2 * most]


def test_missing_settings_are_ignored(tmp_path: Path) -> None:
    assert raise_neighbour_limits(tmp_path) == ""
    assert list(tmp_path.iterdir()) == []


def test_a_refused_setting_is_named(tmp_path: Path) -> None:
    class Denied(type(tmp_path)):  # type: ignore[misc]
        def write_text(self, *_: object, **__: object) -> int:
            raise PermissionError(30, "Read-only file system")

    settings(tmp_path, "ipv4", 128, limits.neighbours_max, limits.neighbours_max)
    said = raise_neighbour_limits(Denied(tmp_path))
    assert said == f"net.ipv4.neigh.default.gc_thresh1={limits.neighbours_max // 8} (Read-only file system)"


@pytest.mark.root
def test_this_kernel_takes_them() -> None:
    assert raise_neighbour_limits() == ""
    assert raise_neighbour_limits() == ""  # nothing to do the second time
    bound = Path("/proc/sys/net/ipv4/neigh/default/gc_thresh3")
    if not bound.exists():
        pytest.skip("this is not the host's first network namespace, which alone shows these limits")
    assert int(bound.read_text()) >= limits.neighbours_max
