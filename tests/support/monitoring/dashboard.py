"""Runs `covey dashboard`, and Debian's Chromium to look at it."""

import asyncio
import os
import selectors
import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from tempfile import TemporaryFile
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

from tests.support.waiting import TIMEOUT_S

if TYPE_CHECKING:
    from playwright.sync_api import Page

_CHROMIUM_FLAGS = (
    *("--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"),
    *("--no-first-run", "--no-proxy-server", "--disable-gpu"),
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",  # it reaches nothing but the dashboard
)


@dataclass
class Dashboard:
    """A running `covey dashboard`. `url` ends with a slash."""

    url: str
    process: subprocess.Popen[str]

    @property
    def origin(self) -> str:
        return self.url.rsplit("/", 2)[0]

    def request(
        self, path: str = "", form: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, str]:
        """The status and text of a page, without a browser. With `form` it is a POST, which needs an `Origin`."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        request = urllib.request.Request(self.url + path, form, dict(headers or {}))
        try:
            with opener.open(request, timeout=TIMEOUT_S) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()


@contextmanager
def run_dashboard(
    host: object, *flags: str, env: Mapping[str, str] | None = None, prefix: tuple[str, ...] = ()
) -> Iterator[Dashboard]:
    """Run it for a socket of coveyd, or a `tcp://` or `ssh://` address. Fails if it reports a bug."""
    address = str(host) if "://" in str(host) else f"unix://{host}"
    argv = [*prefix, sys.executable, "-m", "cli", "--host", address, "dashboard", *flags]
    variables = {**os.environ, **(env or {})}
    with (
        TemporaryFile("w+") as errors,
        subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=errors, text=True, env=variables) as process,
    ):
        assert process.stdout is not None
        try:
            with selectors.DefaultSelector() as selector:
                selector.register(process.stdout, selectors.EVENT_READ)
                assert selector.select(TIMEOUT_S), "the dashboard prints no URL"
            url = process.stdout.readline().strip()
            assert url.startswith("http://127.0.0.1:"), "the dashboard did not start"
            yield Dashboard(url, process)
        finally:
            process.terminate()
            try:
                process.wait(TIMEOUT_S)
            finally:
                process.kill()
                errors.seek(0)
                print(logged := errors.read(), end="", file=sys.stderr)
        assert "Traceback" not in logged
        assert process.returncode == 0


def _run_in_thread(work: Any, run: Any = asyncio.run) -> Any:
    """Playwright has an event loop in the test's thread, where calls to the cluster could then start none."""
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(run, work).result()


@contextmanager
def open_browser(url: str, name: str = "chromium", **options: Any) -> Iterator["Page"]:
    """A tab in which `goto("nodes")` is relative to `url`. Fails on errors of scripts and breaches of the content policy.

    `name` is the browser's program. `options` are those of Playwright's `new_context`.
    """
    from playwright.sync_api import expect, sync_playwright  # here, because it takes long

    program = shutil.which(name)
    assert program, "chromium is not installed; run make setup"
    faults = list[str]()
    expect.set_options(timeout=TIMEOUT_S * 1000)
    with sync_playwright() as playwright, patch("asyncio.run", _run_in_thread):
        browser = playwright.chromium.launch(executable_path=program, args=_CHROMIUM_FLAGS)
        try:
            settings = {"base_url": url, "viewport": {"width": 1280, "height": 800}, **options}
            page = browser.new_context(**settings).new_page()
            page.set_default_timeout(TIMEOUT_S * 1000)
            page.on("pageerror", lambda error: faults.append(str(error)))
            page.on("console", lambda line: faults.extend([line.text] * ("Content Security" in line.text)))
            yield page
        finally:
            browser.close()
    assert not faults, faults
