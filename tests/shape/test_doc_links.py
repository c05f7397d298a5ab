"""What pages point to exists: links with their headings, files and folders of this repository, names in them.

A path is written in backticks, in one of these forms:

* `manager/scheduler/filters.py`, `manager/scheduler/`: from the root of the repository;
* `filters.py`: beside a file, or in a folder, that the page names in full. So write the first one in full;
* `tests/scenarios/raft_*.txt`, `manager/*/__init__.py`: at least one file or folder matches;
* `covey/limits.py:control_port`: the file contains that word.

Paths in code blocks are checked, too, if they begin with a folder of the repository. So are the pages, headings and
decisions that code, messages and samples name.
"""

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.support import repository

ROOT = Path(__file__).parents[2]
LINK = re.compile(r"\[[^\]]*\]\((?!https?://|mailto:)([^)#\s]*)(?:#([^)\s]+))?\)")
FENCED = re.compile(r"^ *```.*?^ *```$", re.MULTILINE | re.DOTALL)
QUOTED = re.compile(r"`[^`\n]*`")

PATH = re.compile(r"(?P<path>[\w.*-]+(?:/[\w.*-]+)*/?)(?::(?P<name>[A-Za-z_]\w*))?")
WORD = re.compile(r"(?<![\w/.$~:-])[\w.*-]+/[\w./*-]*\w(?![\w:])")
SUFFIXES = (".py", ".proto", ".md", ".sh", ".service")  # `.toml` and the like are on users' hosts, too

PAGE_IN_CODE = re.compile(r"(\]\()?(?<![\w./$}-])([\w./-]+\.md)\b(?:#([\w-]+))?")
WITH_INVENTED_PAGES = (
    "/test_doc_links.py",
    "/test_performance_page.py",
    "/test_site.py",
    "/page_budgets.toml",
)


def pages() -> list[Path]:
    return [ROOT / name for name in repository.files() if name.endswith(".md")]


@cache
def anchors(page: Path) -> set[str]:
    """The headings of a page, as links write them."""
    headings = re.findall(r"^#+ +(.+)$", FENCED.sub("", page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def broken(page: Path) -> Iterator[str]:
    for path, anchor in LINK.findall(QUOTED.sub("", FENCED.sub("", page.read_text()))):
        target = (page.parent / path).resolve() if path else page
        if not target.exists():
            yield f"{page.relative_to(ROOT)}: {path}"
        elif anchor and anchor not in anchors(target):
            yield f"{page.relative_to(ROOT)}: {path}#{anchor}"


def test_links_lead_somewhere() -> None:
    found = pages()
    assert len(found) > 20
    assert not [link for page in found for link in broken(page)]


def broken_in_code(name: str, text: str) -> Iterator[str]:
    """The pages, headings and decisions that a file names, but that do not exist."""
    for link, path, anchor in PAGE_IN_CODE.findall(text):
        if path.startswith("docs/") or link:  # generators write links into the pages in docs/reference
            found = [folder / path for folder in (ROOT, (ROOT / name).parent, ROOT / "docs/reference")]
        elif name.startswith("tests/") or "/" in path or path.removesuffix(".md").isupper():
            continue
        else:
            found = [page for page in pages() if page.name == path]
        if not any(page.is_file() and (not anchor or anchor in anchors(page.resolve())) for page in found):
            yield f"{name}: {path}{anchor and '#'}{anchor}"
    for number in re.findall(r"\bADR (\d+)", text):
        if not any(each.startswith(f"{number}-") for each in anchors(ROOT / "docs/adr/index.md")):
            yield f"{name}: ADR {number}"


def test_pages_that_code_and_messages_name_exist() -> None:
    names = [name for name in repository.files() if not name.endswith((".md", *WITH_INVENTED_PAGES))]
    texts = ((name, (ROOT / name).read_bytes().decode(errors="replace")) for name in names)
    named = ((name, text) for name, text in texts if ".md" in text or "ADR " in text)
    wrong = [each for name, text in named for each in broken_in_code(name, text)]
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(
    ("text", "is_wrong"),
    [
        ("see docs/how-to/answer-alerts.md#coveynodedown, cli.md and [it](../index.md)", False),
        ("see docs/how-to/answer-alerts.md#nothing", True),
        ("see docs/nothing.md.", True),
        ("see nothing.md", True),
        ("see [it](../how-to/nothing.md)", True),
        ("see ADR 999", True),
    ],
)
def test_a_wrong_page_in_code_is_found(text: str, is_wrong: bool) -> None:
    assert any(broken_in_code("cli/app.py", text)) is is_wrong


def test_every_page_is_in_the_index() -> None:
    index = ROOT / "docs" / "index.md"
    named = {(index.parent / path).resolve() for path, _ in LINK.findall(index.read_text()) if path}
    inside = {page for page in pages() if index.parent in page.parents}
    assert inside <= named | {index}, "list the page in docs/index.md"


@cache
def top_folders() -> set[str]:
    return {name.split("/")[0] for name in repository.files() if "/" in name}


@cache
def matches(folder: Path, pattern: str) -> list[Path]:
    return list(folder.glob(pattern.rstrip("/")))


def spoken_of(text: str) -> Iterator[tuple[str, str]]:
    """The paths that a page names, in order, each with the name in the file that is asked for, or ""."""
    tops = top_folders()
    for block in FENCED.findall(text):
        yield from ((word, "") for word in WORD.findall(block) if word.split("/")[0] in tops)
    for quoted in QUOTED.findall(FENCED.sub("", text)):
        found = PATH.fullmatch(quoted.strip("`"))
        if found and (
            found["path"].endswith(SUFFIXES) or ("/" in quoted and quoted[1:].split("/")[0] in tops)
        ):
            yield found["path"], found["name"] or ""


def missing(text: str) -> Iterator[str]:
    """The paths of a page that do not exist, and the names that are not in their file."""
    spoken = list(spoken_of(text))
    from_root = [found for path, _ in spoken for found in matches(ROOT, path)]
    folders = {found if found.is_dir() else found.parent for found in from_root}
    for path, name in spoken:
        found = [each for folder in (ROOT, *folders) for each in matches(folder, path)]
        if not found or (path.endswith("/") and not any(each.is_dir() for each in found)):
            yield path
        elif name and not any(
            each.is_file() and re.search(rf"\b{name}\b", each.read_text()) for each in found
        ):
            yield f"{path}:{name}"


def test_paths_in_pages_exist() -> None:
    wrong = [f"{page.relative_to(ROOT)}: {path}" for page in pages() for path in missing(page.read_text())]
    assert not wrong, "write where it is now; the forms of a path are in this file's docstring\n" + "\n".join(
        wrong
    )


@pytest.mark.parametrize(
    ("text", "wrong"),
    [
        ("open `covey/limits.py`, `cli/` and `docs/*.md`", []),
        ("open `covey/limit.py`", ["covey/limit.py"]),
        ("open `manager/no_such_folder`", ["manager/no_such_folder"]),
        ("open `covey/limits.py/`", ["covey/limits.py/"]),
        ("see `tests/shape/test_no*.txt`", ["tests/shape/test_no*.txt"]),
        ("in `covey/limits.py` and `errors.py`", []),
        ("in `covey/limits.py` and `error.py`", ["error.py"]),
        ("see `errors.py`", ["errors.py"]),
        ("see `covey/limits.py:control_port`", []),
        ("see `covey/limits.py:control_harbour`", ["covey/limits.py:control_harbour"]),
        ("```sh\npytest -s tests/e2e/test_nothing.py\n```", ["tests/e2e/test_nothing.py"]),
        ("`STATE/manager/key`, `/etc/covey/x.toml`, `demo/web:1`, `node.labels.KEY`, `a/b`", []),
    ],
)
def test_a_wrong_path_is_found(text: str, wrong: list[str]) -> None:
    assert list(missing(text)) == wrong
