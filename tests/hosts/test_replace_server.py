"""The README's only server is lost after a restore and further writes, twice. The tests go in their order.

The blog's files are saved, and a PostgreSQL beside it is dumped. h2 replaces the server in a run that is killed in each
phase. h3 replaces h2, from h5, a user's machine without restic.
"""

import re
import secrets
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apps import images
from tests.apps.blog import Blog
from tests.month.host_cluster import HostCluster
from tests.support.commands.pages import ROOT
from tests.support.hosts.readme_cluster import certificate_authority
from tests.support.hosts.systemd_hosts import Host, Hosts
from tests.support.hosts.workstation import GIT_URL, use_index, workstation

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]
SITE = "blog.one.test"
SERVICES = ("blog_db", "blog_web", "orders")
ORDERS_PER_POST = 10_000
RECORD = "/var/lib/covey/recovery.json"


@pytest.fixture(scope="module")
def cluster(hosts: Hosts, package: Path) -> HostCluster:
    hosts.cluster(package)
    made = HostCluster(hosts, ROOT)
    made.domain = SITE.removeprefix("blog.")
    storage = made.backup_storage(hosts.folder)
    (hosts.folder / "restic.env").write_text(f"RESTIC_PASSWORD={secrets.token_hex(24)}\n{storage}")
    return made


@pytest.fixture(scope="module")
def blog(hosts: Hosts, cluster: HostCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Blog]:
    (stack,) = re.findall(r"^```yaml\n(.*?)^```", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL)
    file = tmp_path_factory.mktemp("readme") / "blog.yml"
    file.write_text(stack.replace("blog.example.com", SITE))
    with certificate_authority(hosts) as ca:
        hosts.outside.run(f"""
            covey route acme enable --agree-tos --directory {ca.directory} --ca-file {ca.ca_file}
            covey secret create backups restic.env
            covey backup destination backups
            openssl rand -hex 24 | covey secret create db-password -
            covey node update --label-add disk=large h1
        """)
        made = Blog(cluster, tmp_path_factory.mktemp("blog"), file)
        made.covey("stack", "deploy", "-c", "blog.yml", "blog")
        cluster.until("the first answer by HTTPS", lambda: made.request("/wp-admin/install.php"))
        made.install()
        images.load(cluster, "postgres:17", images.STAND_INS["postgres:17"]())
        hosts.outside.run("""
            covey service create --name orders --mount source=orders,target=/var/lib/postgresql/data \\
                --secret db-password --env POSTGRES_PASSWORD_FILE=/run/secrets/db-password --stop-signal SIGINT \\
                --health-cmd 'pg_isready -h 127.0.0.1 -U postgres' --health-interval 1s --health-start-period 5m \\
                --constraint node.labels.disk==large postgres:17
        """)
        query(made, "CREATE TABLE orders (n int)")
        yield made


def query(blog: Blog, statement: str) -> str:
    return blog.dev.covey("exec", "orders", "psql", "-U", "postgres", "-Atc", statement).strip()


def check(blog: Blog) -> None:
    blog.dev.until("the blog", lambda: blog.request("/"))
    blog.check_data()
    rows = int(query(blog, "SELECT count(*) FROM orders"))
    print(f"{rows} of {len(blog.posts) * ORDERS_PER_POST} orders are there")
    assert rows == len(blog.posts) * ORDERS_PER_POST


def write(blog: Blog, posts: int) -> None:
    blog.dev.until("the blog", lambda: blog.request("/"))
    for _ in range(posts):
        blog.post()
    blog.upload()
    query(blog, f"INSERT INTO orders SELECT generate_series(1, {posts * ORDERS_PER_POST})")


def lose(hosts: Hosts, cluster: HostCluster, blog: Blog, successor: Host) -> None:
    """The saved state is older than the newest backups of the services."""
    blog.covey("backup", "run", "--cluster")
    write(blog, 15)
    blog.covey("backup", "run", *SERVICES)
    hosts.save_logs()
    hosts.cut(cluster.nodes[0].number)
    cluster.nodes = cluster.entries = [successor]


def to(host: Host, package: Path, *more: str, file: str = "restic.env") -> list[str]:
    return ["cluster", "recover", "--to", f"root@{host.address}", "--package", str(package), *more, file]


def run(cluster: HostCluster, arguments: list[str], code: int = 0) -> str:
    done = cluster.hosts.outside.attempt(f"covey {shlex.join(arguments)} 2>&1")
    print(f"\n$ covey {shlex.join(arguments)}\n{done.stdout}", flush=True)
    assert done.returncode == code
    return done.stdout


def kill_at(cluster: HostCluster, arguments: list[str], text: str, sign_on_host: str = "true") -> None:
    with cluster.follow(arguments, cluster.variables(), cluster.hosts.folder) as lines:
        assert any(text in line for line in lines), f"it has ended without {text!r}"
        cluster.nodes[0].until(sign_on_host)


def rows_of(told: str) -> dict[str, list[str]]:
    lines = told.partition("\nSERVICE ")[2].splitlines()[1:]
    return {cells[0]: cells[1:] for cells in (re.split(r"\s{2,}", each) for each in lines)}


def test_a_host_with_a_cluster_or_volumes_is_refused(
    hosts: Hosts, cluster: HostCluster, package: Path
) -> None:
    assert "is a node of cluster" in run(cluster, to(hosts[1], package), 1)
    (new,) = hosts.up(2)
    new.run("mkdir -p /var/lib/covey/volumes/data")
    assert "has volumes (/var/lib/covey/volumes/data)" in run(cluster, to(new, package), 1)
    new.run("! command -v covey && rmdir /var/lib/covey/volumes/data /var/lib/covey/volumes /var/lib/covey")


def test_a_drill_that_is_killed_in_each_phase_brings_back_all_rows(
    hosts: Hosts, cluster: HostCluster, blog: Blog, package: Path
) -> None:
    write(blog, 5)
    blog.covey("backup", "run", *SERVICES)
    blog.covey("service", "stop", "blog_db")
    blog.covey("backup", "restore", "--force", "blog_db")
    blog.covey("service", "start", "blog_db")
    blog.covey("service", "stop", "orders")
    blog.covey("backup", "restore", "--force", "orders")
    lose(hosts, cluster, blog, hosts[2])
    command = to(hosts[2], package)

    kill_at(cluster, command, "Installing Covey", "pgrep -x dpkg")
    secret = (hosts.folder / "restic.env").read_text()
    (hosts.folder / "wrong.env").write_text(secret.replace("RESTIC_PASSWORD=", "RESTIC_PASSWORD=x"))
    assert "RESTIC_PASSWORD is wrong" in run(cluster, to(hosts[2], package, file="wrong.env"), 1)
    kill_at(cluster, command, "Restoring the cluster's state", "pgrep -x restic")
    kill_at(cluster, command, "Going on")
    kill_at(cluster, command, "Restoring the cluster's images", "pgrep -f 'restic.* dump '")
    kill_at(cluster, command, "restoring volume blog_html")
    kill_at(cluster, command, "loading the dump")
    kill_at(cluster, command, "Waiting for")
    told = run(cluster, command)

    assert "stay paused" in told
    assert {
        name: (data.endswith(" ago"), to_do) for name, (data, to_do) in rows_of(told).items()
    } == dict.fromkeys(SERVICES, (True, "nothing"))
    check(blog)
    assert "covey cluster resume" in blog.covey("backup", "run", "blog_db", exit_code=1)
    assert cluster.covey("node", "ls", "--format={{.Hostname}}").split() == ["h2"]


def test_the_drill_becomes_the_server_and_is_then_refused(
    hosts: Hosts, cluster: HostCluster, package: Path
) -> None:
    command = to(hosts[2], package, "--old-server-gone")
    kill_at(cluster, command, "Resumed: backups")
    assert rows_of(run(cluster, command))["blog_web"][1] == f"point {SITE} at {hosts[2].address}"
    hosts[2].run(f"test ! -e {RECORD}")
    assert "is a node of cluster" in run(cluster, command, 1)


def test_one_command_from_a_machine_without_restic(hosts: Hosts, cluster: HostCluster, blog: Blog) -> None:
    new, own = hosts.up(3, 5)
    use_index(new)
    lose(hosts, cluster, blog, new)
    with workstation(hosts, own) as anna:
        secret = shlex.quote((hosts.folder / "restic.env").read_text())
        anna.run(f"! command -v restic && printf %s {secret} >restic.env && pipx install git+{GIT_URL}")
        command = f"covey cluster recover --to admin@{new.address} --old-server-gone restic.env"
        told = anna.run(f"export COVEY_HOST=ssh://root@{hosts[2].address}; {command} 2>&1", 1800)
    print(f"\n$ {command}\n{told}")
    assert rows_of(told).keys() == set(SERVICES)
    assert "Warning" not in told
    check(blog)
    blog.covey("backup", "run", *SERVICES)
    assert "roblem" not in blog.covey("cluster", "status")
