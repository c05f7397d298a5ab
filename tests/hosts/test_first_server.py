"""The README's way from a git URL to a blog on one server, and on to three. The tests go in their order.

The CA is pebble, backups go to h4 by SFTP, and the images are made of Debian's packages. h5 is the user's machine.
"""

import re
import secrets
import shlex
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apps.blog import Blog
from tests.apps.sample import traffic, warnings_in
from tests.month.host_cluster import HostCluster
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.hosts.readme_cluster import certificate_authority
from tests.support.hosts.systemd_hosts import Hosts, Shell
from tests.support.hosts.workstation import GIT_URL, build_leftovers, use_index, workstation

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]
README = (ROOT / "README.md").read_text()
SITE = "blog.one.test"


class Reader:
    """Types the README's commands, as in one shell."""

    def __init__(self, shell: Shell, ours: dict[str, str]) -> None:
        self.shell, self._exports = shell, ""
        blocks = [each["text"] for each in BLOCK.finditer(README) if "test_first_server.py" in each[0]]
        script = "".join(blocks)
        for example, value in ours.items():
            assert example in script
            script = script.replace(example, value)
        self.left = script.splitlines()

    def type(self, line: str) -> str:
        began_s = time.monotonic()
        told = self.shell.run(f"exec 2>&1\n{self._exports}{line}", timeout_s=1800)
        print(f"\n$ {line}\n{told}\n[{time.monotonic() - began_s:.0f} s]", flush=True)
        self._exports += f"{line}\n" * line.startswith("export ")
        return told

    def type_until(self, stop: str = "") -> str:
        """Type the lines before the next one that has `stop`, or all."""
        told = []
        while self.left and not (stop and stop in self.left[0]):
            told.append(self.type(self.left.pop(0)))
        assert warnings_in("\n".join(told)) == []
        return "\n".join(told)

    def write(self, name: str, text: str) -> None:
        self.shell.run(f"printf %s {shlex.quote(text)} >{name}")


@pytest.fixture(scope="module")
def cluster(hosts: Hosts) -> HostCluster:
    use_index(*hosts.up(1))
    made = HostCluster(hosts, ROOT)
    made.domain = SITE.removeprefix("blog.")
    return made


@pytest.fixture(scope="module")
def reader(hosts: Hosts, cluster: HostCluster) -> Iterator[Reader]:
    with workstation(hosts, *hosts.up(5)) as anna, certificate_authority(hosts) as ca:
        ours = {
            "https://example.com/covey.git": GIT_URL,
            "https://acme-v02.api.letsencrypt.org/directory": f"{ca.directory} --ca-file ca.pem",
        }
        made = Reader(anna, ours)
        made.write("ca.pem", ca.ca_file.read_text())
        storage = cluster.backup_storage(hosts.folder)
        made.write("restic.env", f"RESTIC_PASSWORD={secrets.token_hex(24)}\n{storage}")
        yield made


@pytest.fixture(scope="module")
def blog(
    hosts: Hosts, reader: Reader, cluster: HostCluster, tmp_path_factory: pytest.TempPathFactory
) -> Blog:
    """Follow the first section. The time leaves out the images, which a real server would pull."""
    (stack,) = re.findall(r"^```yaml\n(.*?)^```", README, re.MULTILINE | re.DOTALL)
    file: Path = tmp_path_factory.mktemp("readme") / "blog.yml"
    file.write_text(stack.replace("blog.example.com", SITE))
    reader.write("blog.yml", file.read_text())
    began_s = time.monotonic()
    assert "h1: [5/5]" in reader.type_until("stack deploy")
    spent_s = time.monotonic() - began_s
    made = Blog(cluster, tmp_path_factory.mktemp("blog"), file)
    began_s = time.monotonic()
    reader.type_until("node add")
    cluster.until("the first answer by HTTPS", lambda: made.request("/wp-admin/install.php"))
    print(f"from an empty host to HTTPS: {(spent_s + time.monotonic() - began_s) / 60:.1f} minutes")
    return made


def test_one_server_has_the_commands_version_and_a_site_with_backups(
    hosts: Hosts, reader: Reader, blog: Blog
) -> None:
    assert hosts[1].run("covey --version") == reader.type("covey --version")
    assert build_leftovers(hosts[1]) == ""
    blog.install()
    blog.post()
    blog.upload()
    for service in ("blog_db", "blog_web"):
        reader.type(f"covey backup run {service}")
        assert service in reader.type("covey backup ls")


def test_it_grows_to_three_without_a_build_and_loses_nothing(
    hosts: Hosts, reader: Reader, cluster: HostCluster, blog: Blog
) -> None:
    """The new hosts know no package index."""
    new, tasks = hosts.up(2, 3), cluster.running_tasks()
    with traffic({blog.post: 2, blog.upload: 2, lambda: blog.request("/"): 1}):
        assert "Building" not in reader.type_until()
    assert cluster.running_tasks() == tasks
    cluster.nodes = [hosts[1], *new]
    assert cluster.unsettled() == []
    assert len(re.findall(r"Ready .*(Leader|Reachable)", reader.type("covey node ls"))) == 3
    for host in new:
        with cluster.through(host):
            cluster.until(f"{host.name} to serve", lambda: blog.request("/"))
            blog.check_data()
