"""`covey compose watch` on a cluster."""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.localhost import forwarding
from tests.support.commands import warm_covey
from tests.support.images.buildah import private_buildah
from tests.support.images.loaded_images import remove_name
from tests.support.stacks.compose_folder import ComposeFolder

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

_FILE = """
services:
  web:
    {settings}
    command: [sh, -c, 'cat /app/* > /tmp/at-start 2> /dev/null; echo web is up;
      until rm /tmp/crash 2> /dev/null; do sleep 0.2; done; exit 1']
    stop_grace_period: 100ms
    deploy:
      replicas: {replicas}
      update_config: {{monitor: 100ms, parallelism: 0}}
      restart_policy: {{delay: 100ms}}
    develop:
      watch: [{rules}]
"""
SYNC = "{action: sync, path: src, target: /app}"


class Watched(ComposeFolder):
    """A project with the service `web`, which notes at its start what /app has."""

    def describe(self, *rules: str, replicas: int = 1, settings: str = "") -> None:
        settings = settings or f"image: '{self.dev.tools}'"
        self.save("compose.yaml", _FILE.format(settings=settings, replicas=replicas, rules=", ".join(rules)))

    def save(self, name: str, text: str) -> None:
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)

    @contextmanager
    def watching(self, *words: str) -> Iterator[subprocess.Popen[bytes]]:
        command = [sys.executable, "-m", "cli", "compose", *words]
        with (
            (self.path.parent / "output").open("w") as output,
            subprocess.Popen(
                command, cwd=self.path, env=self.variables, stdout=output, stderr=output
            ) as process,
        ):
            try:
                self.until_said("Watching the files of web")
                yield process
            finally:
                process.kill()
                print(self.said())
        assert "Traceback" not in self.said()

    def said(self) -> str:
        return (self.path.parent / "output").read_text()

    def until_said(self, words: str) -> None:
        self.dev.until(words, lambda: words in self.said())

    def until_all(self, script: str, expected: str, replicas: int = 1) -> None:
        """Wait until a script prints this in each task."""

        def printed() -> list[str]:
            runs = (
                warm_covey.run(("exec", task.id, "sh", "-c", script), self.variables, 60, self.path)
                for task in self.dev.running("shop_web")
            )
            return [each.stdout.strip() for each in runs]

        self.dev.until(f"{expected!r} from {script}", lambda: printed() == [expected] * replicas)


@pytest.fixture
def shop(dev: DevCluster, tmp_path: Path) -> Watched:
    return Watched(dev, tmp_path)


def test_a_restarted_task_has_the_changed_files_at_its_start(shop: Watched) -> None:
    shop.describe(SYNC.replace("sync", "sync+restart"))
    shop.save("src/a", "old")
    with shop.watching("watch") as watch:
        shop.dev.until("a task", lambda: shop.dev.running("shop_web"))
        shop.save("src/a", "new")
        shop.until_all("cat /tmp/at-start", "new")
        watch.terminate()
        assert watch.wait(60) == 130
    assert "new tasks of web will not get the synced files" in shop.said()
    assert len(shop.dev.running("shop_web")) == 1


@pytest.mark.campaign
def test_all_replicas_follow_also_after_a_crash_or_a_refusal(shop: Watched) -> None:
    hook = "{action: sync+exec, path: hook, target: /hook, exec: {command: [sh, /hook]}}"
    mount = "{action: sync, path: hosts, target: /etc/hosts}"
    shop.describe(SYNC.replace("}", ", initial_sync: true}"), hook, mount, replicas=3)
    shop.save("src/a", "1")
    shop.save("src/sub/b", "")
    with shop.watching("up", "--watch") as up:
        shop.until_all("cat /app/a; ls /app/sub", "1b", 3)
        assert len(shop.dev.spread("shop_web")) > 1
        tasks = shop.dev.running("shop_web")
        for task in tasks:
            shop.covey("exec", task.id, "sh", "-c", "chown 7 /app; chown 8 /app/a")
        shutil.rmtree(shop.path / "src/sub")
        for name in ("hosts", "src/a", "src/new/c"):
            shop.save(name, "2")
        shop.until_all("echo $(ls /app) $(stat -c %u /app/a /app/new /app/new/c)", "a new 8 7 7", 3)
        shop.until_said("cannot replace /etc/hosts")
        shop.save("hook", "touch /tmp/ran; exit 3")
        shop.until_all("ls /tmp/ran", "/tmp/ran", 3)
        shop.until_said("`sh /hook` ended with exit code 3")
        assert shop.dev.running("shop_web") == tasks

        for task in tasks:
            shop.covey("exec", task.id, "touch", "/tmp/crash")
        shop.until_all("cat /tmp/at-start", "2", 3)
        shop.until_said("has failed")
        assert "| web is up" in shop.said()
        up.send_signal(signal.SIGINT)
        assert up.wait(60) == 130
    assert shop.dev.running("shop_web") == []


@pytest.mark.campaign
def test_rebuilds_go_on_after_a_failure_and_end_with_the_command(shop: Watched, tmp_path: Path) -> None:
    shop.describe(SYNC, "{action: rebuild, path: step}", settings="build: .")
    shop.save("Dockerfile", f"FROM {shop.dev.tools}\nCOPY step /step\nRUN sh /step\nCOPY src /app\n")
    shop.save("step", "echo first > /built")
    shop.save("src/a", "a")
    shop.save("src/b", "b")
    (work := tmp_path / "work").mkdir()
    shop.variables |= private_buildah(tmp_path / "builder") | {"TMPDIR": str(work)}
    with forwarding(shop.dev), shop.watching("watch") as watch:
        shop.until_all("cat /built /tmp/at-start", "first\nab")
        (shop.path / "src/a").unlink()
        shop.until_all("ls /app", "b")
        shop.compose("restart")
        shop.until_all("cat /tmp/at-start", "b")
        shop.save("step", "exit 1")
        shop.until_said("the rebuild of web failed")
        shop.save("step", "echo second > /built")
        shop.until_all("cat /built", "second")
        shop.save("step", "echo step $((6 * 7)); sleep 300")
        shop.until_said("step 42")
        shop.save("src/b", "during the build")
        shop.until_all("cat /app/b", "during the build")
        watch.send_signal(signal.SIGINT)
        assert watch.wait(60) == 130
    assert [name for name in os.listdir(work) if name.startswith("covey-build")] == []
    shop.compose("down")
    remove_name(shop.dev, "shop-web:latest")


@pytest.mark.campaign
def test_how_long_a_sync_takes(shop: Watched) -> None:
    shop.describe(SYNC, replicas=3)
    shop.save("src/a", "")
    times_s = list[float]()
    with shop.watching("watch"):
        shop.until_all("echo up", "up", 3)
        for number in range(20):
            began_s = time.monotonic()
            shop.save(f"src/{number}.py", "x" * 10_000)
            shop.dev.until("three syncs", lambda name=f"/app/{number}.py": shop.said().count(name) == 3)
            times_s.append(time.monotonic() - began_s)
        shop.until_all("ls /app | wc -l", "20", 3)
    print(
        f"from saving to three synced tasks: median {sorted(times_s)[10]:.2f} s, longest {max(times_s):.2f} s"
    )
