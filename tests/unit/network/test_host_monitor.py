"""The periodic checks of a host's network outlast what goes wrong in one of them."""

import asyncio
from pathlib import Path

from agent.network.io import host_monitor, sysctl
from covey.io import call_errors


def test_an_error_in_one_check_ends_no_later_one(monkeypatch, tmp_path: Path) -> None:
    checks, reported = list[object](), list[BaseException]()

    async def main() -> None:
        again = asyncio.Event()

        async def run(check) -> None:
            checks.append(check)
            if len(checks) == 1:
                raise KeyError("covey_gw0")
            again.set()

        monitor = host_monitor.HostMonitor(tmp_path, None, 4789, None, dict, None)
        monitor.start(run)
        await asyncio.wait_for(again.wait(), 30)
        await monitor.close(run)

    monkeypatch.setattr(host_monitor, "FIREWALL_CHECK_S", 0.01)
    monkeypatch.setattr(call_errors, "report", lambda _what, error: reported.append(error))
    asyncio.run(main())
    assert [type(each) for each in reported] == [KeyError]


def test_a_setting_that_goes_while_it_is_read_is_left_out(monkeypatch, tmp_path: Path) -> None:
    (tmp_path / "kept").write_text("1\n")
    monkeypatch.setattr(sysctl, "_ROOT", tmp_path)
    monkeypatch.setattr(Path, "exists", lambda _path: True)
    assert sysctl.read(None, ["gone", "kept"]) == {"kept": "1"}
