"""`make site` builds the manual, a browser can use it, and a broken link fails the build.

The generator is downloaded, so `make test` leaves this out. It checks the links in `tests/shape/test_doc_links.py`.
"""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from tests.support import repository
from tests.support.monitoring.dashboard import open_browser

BUILD_TIMEOUT_S = 1500  # a minute of processor time, beside the rest of the campaign

pytestmark = [pytest.mark.campaign, pytest.mark.programs, pytest.mark.timeout(BUILD_TIMEOUT_S + 300)]

SMALL_MANUAL = {
    **{f"{name}.md": f"# {name}\n" for name in ("README", "CHANGELOG", "SECURITY", "CONTRIBUTING")},
    "docs/index.md": "# Index\n## Guides\n| To | Read |\n|-|-|\n| **Start** | |\n| go | [Go](go.md#from-040) |\n",
    "docs/go.md": "# Go\n## From 0.4.0\n```sh no-run: it's an example\ncovey init\n```\nUse --force.\n\n",
}


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A copy of the repository. The tests share it, so that the generator is installed once."""
    folder = tmp_path_factory.mktemp("site")
    for name in repository.files():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(repository.ROOT / name, folder / name)
    return folder


def make_site(checkout: Path, pages: dict[str, str]) -> subprocess.CompletedProcess[str]:
    """Builds the site with these pages and no others."""
    for page in list(checkout.glob("docs/**/*.md")):
        page.unlink()
    for name, text in pages.items():
        (checkout / name).write_text(text)
    return subprocess.run(
        ["make", "site"], cwd=checkout, capture_output=True, text=True, timeout=BUILD_TIMEOUT_S
    )


@contextmanager
def serve(folder: Path) -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=folder)) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/"
        finally:
            server.shutdown()


def test_markdown_means_what_it_does_on_github(checkout: Path) -> None:
    done = make_site(checkout, SMALL_MANUAL)
    assert done.returncode == 0, done.stderr
    page = (checkout / "build/site/docs/go.html").read_text()
    assert 'id="from-040"' in page
    assert "highlight-sh" in page
    assert "no-run" not in page
    assert "Use --force." in page
    assert "Start" in page.partition("<details open>")[2].partition("</summary>")[0]


@pytest.mark.parametrize(
    ("page", "text"),
    [
        ("go.md", "[a page](missing.md)"),
        ("go.md", "[a heading](index.md#missing)"),
        ("go.md", "[a heading here](#missing)"),
        ("go.md", "![a picture](missing.png)"),
        ("go.md", "![on another host](https://example.invalid/missing.png)"),
        ("missing.md", "# Not in the index"),
    ],
)
def test_a_fault_fails_the_build_and_is_named(checkout: Path, page: str, text: str) -> None:
    name = f"docs/{page}"
    done = make_site(checkout, SMALL_MANUAL | {name: SMALL_MANUAL.get(name, "") + text})
    assert done.returncode != 0
    assert name in done.stderr
    assert "missing" in done.stderr.replace("xref_missing", "")
    assert not (checkout / "build/site").exists()


def test_the_manual_works_on_a_phone_without_other_hosts(checkout: Path) -> None:
    pages = [name for name in repository.files() if name.endswith(".md")]
    done = make_site(checkout, {name: (repository.ROOT / name).read_text() for name in pages})
    assert done.returncode == 0, done.stderr
    requests = list[str]()
    phone = {"width": 375, "height": 700}
    with serve(checkout / "build/site") as url, open_browser(url, viewport=phone) as tab:
        tab.on("request", lambda request: requests.append(request.url))
        for path in ("", "docs/reference/compatibility.html", "docs/reference/task-states.html"):
            tab.goto(path)
            assert tab.evaluate("document.documentElement.scrollWidth") <= phone["width"], path
        assert tab.locator(".diagram img").evaluate("image => image.naturalWidth") > 0
        tab.goto("search.html?q=rollback")
        first = str(tab.locator("ul.search a").first.get_attribute("href"))
        assert "/deploy-stacks.html" in first or "/update-and-roll-back.html" in first
    assert [request for request in requests if not request.startswith(url)] == []
