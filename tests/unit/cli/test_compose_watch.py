"""`covey compose watch`: from changes of files to what is done in tasks."""

import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from contextlib import aclosing
from pathlib import Path

import pytest

from cli.compose import (
    LoadedStack,
    ProjectOptions,
    StackError,
    find_project,
    load_project,
    read_file,
    write_stack,
)
from cli.projects.watch.changes import Replacement, ServiceChanges, Sync
from cli.projects.watch.file_events import changed_paths
from cli.projects.watch.file_tree import FileTree
from cli.projects.watch.session import watch_rules
from covey.errors import InvalidArgument

SYNC = "{action: sync, path: src, target: /app}"


def write(folder: Path, *names: str) -> None:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        with (folder / name).open("a") as file:
            file.write("more\n")


def read(folder: Path) -> LoadedStack:
    return load_project(find_project(ProjectOptions(name="shop"), {}, read_file, str(folder)), read_file)


def load(folder: Path, *rules: str, service: str = "build: .") -> LoadedStack:
    lines = "".join(f"        - {each}\n" for each in rules)
    (folder / "compose.yaml").write_text(
        f"services:\n  web:\n    {service}\n    develop:\n      watch:\n{lines}"
    )
    return read(folder)


class Watched:
    """The service `web` of a folder."""

    def __init__(self, folder: Path, *rules: str, service: str = "build: .") -> None:
        self.folder = folder
        self.trees = [FileTree(rule) for _, rule in watch_rules(load(folder, *rules, service=service), ())]
        self.changes = ServiceChanges()

    def told(self, *names: str) -> Sync:
        """Take in events for these paths. Returns what a task lacks that was up to date."""
        before = self.changes.version
        for tree in self.trees:
            self.changes.record(tree.rule, tree.look_at(str(self.folder / name) for name in names))
        return self.changes.since(before)

    def saved(self, *names: str) -> list[str]:
        """Write files, and return the targets that are written for them."""
        write(self.folder, *names)
        return targets(self.told(*{name.partition("/")[0] for name in names}))


def targets(sync: Sync) -> list[str]:
    return [target for _, target in sync.written]


def test_only_what_has_changed_is_written(tmp_path: Path) -> None:
    write(tmp_path, "src/a.py", "src/b.py")
    web = Watched(tmp_path, SYNC)
    write(tmp_path, "src/a.py", "src2/c.py")
    assert web.told("src/a.py", "src/b.py", "src2", "src/came-and-went") == Sync(
        written=((f"{tmp_path}/src/a.py", "/app/a.py"),)
    )
    assert web.changes.take_replacement() == Replacement()


def test_a_moved_folder_is_removed_from_the_inside_and_written_from_the_outside(tmp_path: Path) -> None:
    write(tmp_path, "src/old/sub/a", "src/older")
    web = Watched(tmp_path, SYNC)
    (tmp_path / "src/old").rename(tmp_path / "src/new")
    sync = web.told("src/old", "src/new")
    assert sync.removed == ("/app/old/sub/a", "/app/old/sub", "/app/old")
    assert targets(sync) == ["/app/new", "/app/new/sub", "/app/new/sub/a"]


def test_a_new_task_gets_the_sum_of_all_changes(tmp_path: Path) -> None:
    write(tmp_path, "src/kind", "src/same")
    web = Watched(tmp_path, SYNC)
    web.saved("src/a", "src/b")
    (tmp_path / "src/a").unlink()
    (tmp_path / "src/kind").unlink()
    assert web.saved("src/kind/c") == ["/app/kind", "/app/kind/c"]
    sync = web.changes.since(0)
    assert (sync.removed, targets(sync)) == (("/app/kind", "/app/a"), ["/app/b", "/app/kind", "/app/kind/c"])


def test_the_target_itself_stays_when_its_folder_goes(tmp_path: Path) -> None:
    write(tmp_path, "src/a")
    web = Watched(tmp_path, SYNC)
    shutil.rmtree(tmp_path / "src")
    assert web.told("src") == Sync(removed=("/app/a",))
    assert web.saved("src/b") == ["/app/b"]


def test_what_is_left_out(tmp_path: Path) -> None:
    write(tmp_path, "src/a")
    (tmp_path / ".dockerignore").write_text("**/*.log\nsrc/cache\n!src/cache/keep\n")
    web = Watched(tmp_path, "{action: sync+restart, path: src, target: /app, ignore: [node_modules/]}")
    left_out = "x.log node_modules/m/i.js cache/c .git/HEAD a~ .a.swp 4913 .#a #a# a___jb_tmp___"
    assert web.saved(*(f"src/{each}" for each in left_out.split())) == []
    assert web.changes.take_replacement() == Replacement()
    assert web.trees[0].folders() == {str(tmp_path / each) for each in ("", "src", "src/cache")}
    assert web.saved("src/cache/keep") == ["/app/cache/keep"]


def test_include_leaves_out_all_else(tmp_path: Path) -> None:
    web = Watched(tmp_path, "{action: sync, path: src, target: /, include: '**/*.go', ignore: [gen]}")
    assert web.saved("src/a.go", "src/a.md", "src/sub/b.go", "src/gen/c.go") == ["/a.go", "/sub/b.go"]


@pytest.mark.parametrize(("target", "meant"), [("/etc/x", "/etc/x"), ("/etc/", "/etc/conf"), ("./x", "/x")])
def test_a_file_that_a_rule_names_counts_in_spite_of_dockerignore(
    tmp_path: Path, target: str, meant: str
) -> None:
    (tmp_path / ".dockerignore").write_text("conf\n")
    assert Watched(tmp_path, f"{{action: sync, path: conf, target: {target}}}").saved("conf") == [meant]


def test_nothing_is_written_into_a_bind_mount(tmp_path: Path) -> None:
    web = Watched(tmp_path, SYNC, service="image: web\n    volumes: ['./src/static:/app/static/']")
    assert web.saved("src/static/a", "src/statics") == ["/app/statics"]


@pytest.mark.parametrize(
    ("action", "written", "replacement"),
    [
        ("sync+restart", ["/app/a"], Replacement(restarts=True)),
        ("restart", [], Replacement(restarts=True)),
        ("rebuild", [], Replacement(rebuilds=True)),
    ],
)
def test_actions(tmp_path: Path, action: str, written: list[str], replacement: Replacement) -> None:
    web = Watched(tmp_path, SYNC.replace("sync", action))
    assert web.saved("src/a") == written
    assert [web.changes.take_replacement() for _ in range(2)] == [replacement, Replacement()]


def test_a_command_runs_once_for_all_changes_that_a_task_lacks(tmp_path: Path) -> None:
    web = Watched(tmp_path, "{action: sync+exec, path: src, target: /app, exec: {command: kill -HUP 1}}")
    web.saved("src/a")
    web.saved("src/b")
    assert [each.command for each in web.changes.since(0).commands] == [("kill", "-HUP", "1")]
    assert web.told("src") == Sync()


def test_a_name_that_is_not_text_is_warned_of(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert Watched(tmp_path, SYNC).saved(os.fsdecode(b"src/\xff"), "src/a") == ["/app/a"]
    assert "is not watched: its name is not UTF-8" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("rule", "words"),
    [
        (
            "{action: synk, path: a}",
            r"yaml:6:20: services.web.develop.watch.0.action: 'synk' is not one of sync, ",
        ),
        ("{action: sync, path: a}", r"yaml:6:11: services.web.develop.watch.0: sync needs .* target: /app"),
        ("{action: restart}", "has no path; add"),
        ("{path: a}", "has no action; add"),
        ("{action: restart, path: a, ignores: b}", "did you mean ignore?"),
        ("{action: sync+exec, path: a, target: /a}", "needs a command"),
        ("./src", "is not a map"),
        (
            "{action: rebuild, path: a}",
            "yaml:4:5: services.web.develop: the action rebuild needs a build",
        ),
        ("{action: restart, path: '*.py'}", "pattern into include"),
        (
            "{action: restart, path: a, ignore: ['[z-a]']}",
            r"yaml:4:5: .*'\[z-a\]' in ignore is not a valid pattern",
        ),
    ],
)
def test_a_wrong_rule_counts_only_for_watch(tmp_path: Path, rule: str, words: str) -> None:
    loaded = load(tmp_path, rule, service="image: web")
    assert not loaded.warnings
    with pytest.raises(StackError, match=words):
        watch_rules(loaded, ())


def test_rules_without_effect_are_warned_of(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write(tmp_path, "src/a")
    (tmp_path / ".dockerignore").write_text("src\n")
    Watched(tmp_path, SYNC, "{action: restart, path: typo}", service="build: .\n    volumes: ['.:/app']")
    said = capsys.readouterr().err
    assert all(
        each in said for each in (".dockerignore excludes all", "in a bind mount", "typo does not exist")
    )


def test_a_project_without_rules_says_how_to_write_one(tmp_path: Path) -> None:
    with pytest.raises(InvalidArgument, match=r"nothing to watch for web; .*action: sync"):
        watch_rules(load(tmp_path), ())


def test_rules_of_several_files_add_up_and_are_printed(tmp_path: Path) -> None:
    rule = "{action: sync+exec, path: b, target: /b, x-initialSync: true, exec: {command: make, user: app}}"
    (tmp_path / "compose.override.yaml").write_text(f"services: {{web: {{develop: {{watch: [{rule}]}}}}}}")
    loaded = load(tmp_path, SYNC)
    assert [rule.said.initial_sync for _, rule in watch_rules(loaded, ())] == [False, True]
    (tmp_path / "compose.override.yaml").unlink()
    (tmp_path / "compose.yaml").write_text(write_stack(loaded.stack))
    assert read(tmp_path).stack == loaded.stack


def test_events_go_on_when_folders_and_files_are_replaced(tmp_path: Path) -> None:
    web = Watched(tmp_path, "{action: sync, path: out/dist, target: /app}")
    dist = tmp_path / "out/dist"

    def make_anew() -> None:
        shutil.rmtree(dist)
        write(dist, "sub/c")

    steps: list[tuple[Callable[[], object], str]] = [
        (lambda: write(dist, "sub/a"), "/app/sub/a"),
        (lambda: write(dist, "sub/b"), "/app/sub/b"),
        (make_anew, "/app/sub/c"),
        (lambda: write(dist, os.fsdecode(b"\xff"), "sub/d"), "/app/sub/d"),
        (lambda: (dist / "sub/d").rename(dist / "sub/c"), "/app/sub/c"),
    ]

    async def scenario() -> None:
        async with aclosing(changed_paths(web.trees)) as batches:
            web.told(*await anext(batches))
            for change, target in steps:
                change()
                while target not in targets(web.told(*await anext(batches))):
                    pass

    asyncio.run(asyncio.wait_for(scenario(), 30))
    assert targets(web.changes.since(0)) == ["/app/sub", "/app/sub/c"]


def test_up_without_watch_does_not_import_the_library() -> None:
    code = "import sys, cli.commands.compose.up; sys.exit('watchfiles' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
