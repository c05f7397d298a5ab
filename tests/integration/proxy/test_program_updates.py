"""An updated HAProxy replaces the running one, but only if it works and the agent has the keys."""

import logging
import shutil
import time
from pathlib import Path

import pytest

from covey import limits
from covey.io import process
from covey.model.specs import RouteSettings
from devcluster import namespaces
from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
SHOP = {"shop": ([route("shop.test")], [1])}


@pytest.fixture
def program(bed: ProxyBed, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A copy of HAProxy, which serves the shop."""
    copy = shutil.copy(process.require_program("haproxy", "haproxy"), tmp_path)
    monkeypatch.setattr(process, "_PLACES", f"{tmp_path}:{process._PLACES}")
    monkeypatch.setattr(limits, "proxy_update_check_s", 0.1)
    monkeypatch.setattr(limits, "proxy_update_delay_s_max", 0.01)
    bed.start_tasks(1)
    bed.apply(table_of(SHOP))
    bed.set_certificates({"shop.test": bed.certificate("shop.test")})
    return Path(copy)


def install(program: Path, content: bytes) -> None:
    new = program.with_suffix(".new")
    new.write_bytes(content)
    new.chmod(0o755)
    new.rename(program)


def until_replaced(bed: ProxyBed, old: int) -> None:
    wait_until("the old process to end", lambda: not Path(f"/proc/{old}/exe").exists())
    wait_until(
        "HTTPS", lambda: bed.client.get("https://shop.test").task == "1" and not bed.proxy.conditions()
    )


def test_a_broken_update_is_reported_and_a_good_one_replaces_the_process(
    bed: ProxyBed, program: Path
) -> None:
    old, good = bed.pid, program.read_bytes()
    install(program, b'#!/bin/sh\necho "[ALERT] ($$) : unknown keyword" >&2; exit 1\n')
    wait_until("a condition", bed.proxy.conditions)
    (condition,) = bed.proxy.conditions()
    assert (condition.kind, condition.effect) == ("proxy-outdated", "")
    assert condition.cause.endswith("fails its check: unknown keyword")
    bed.apply(table_of(SHOP, RouteSettings(8080, 8443)))
    bed.apply(table_of(SHOP))
    assert (bed.pid, bed.client.get("https://shop.test").task) == (old, "1")
    install(program, good)
    until_replaced(bed, old)


def test_no_request_fails_while_the_process_is_replaced(bed: ProxyBed, program: Path) -> None:
    old, ends_at_s, statuses = bed.pid, time.monotonic() + 120, set[int]()
    install(program, program.read_bytes())
    while Path(f"/proc/{old}/exe").exists():
        assert time.monotonic() < ends_at_s, "the old process still runs"
        statuses.add(bed.client.get("https://shop.test").status)
    statuses |= {bed.client.get("https://shop.test").status for _ in range(5)}
    assert (statuses, bed.pid != old) == ({200}, True)
    assert "covey-proxy" not in namespaces.run(bed.namespace, ["nft", "list", "tables"])


@pytest.mark.campaign
def test_plain_routes_need_no_keys_for_an_update(bed: ProxyBed, program: Path) -> None:
    old = bed.pid
    bed.stop_agent()
    install(program, program.read_bytes())
    bed.start_agent()
    bed.apply(table_of({"shop": ([route("shop.test", plain_http=True)], [1])}))
    wait_until("the old process to end", lambda: not Path(f"/proc/{old}/exe").exists())
    wait_until("HTTP", lambda: bed.client.get("http://shop.test").task == "1")


@pytest.mark.campaign
def test_an_update_waits_for_the_keys(bed: ProxyBed, program: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    old = bed.pid
    bed.stop_agent()
    install(program, program.read_bytes())
    bed.start_agent()
    bed.apply(table_of(SHOP))
    wait_until("several delays", lambda: caplog.text.count("waits until a manager has sent the keys") >= 3)
    assert (bed.pid, bed.client.get("https://shop.test").task) == (old, "1")
    bed.set_certificates({"shop.test": bed.certificate("shop.test")})
    until_replaced(bed, old)
