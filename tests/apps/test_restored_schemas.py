"""The schemas of WordPress, Django, Zabbix and PostgreSQL extensions are saved under writes, and outlive their node."""

import re
import secrets
import shutil
from collections import Counter
from pathlib import Path

import pytest

from devcluster import nodes
from devcluster.images import oci_layout
from tests.apps import debian_packages, images
from tests.apps.app_cluster import DevAppCluster
from tests.apps.blog import Blog
from tests.apps.sample import traffic, warnings_in
from tests.support.data import postgres_image

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
OVERRIDE = """
services:
  db:
    deploy: &placed {placement: {constraints: [node.labels.data==true]}}
    x-backup: &rarely "@yearly keep-last=1"
    x-backup-database: mariadb
  pg:
    image: postgres:17
    deploy: *placed
    environment: {POSTGRES_PASSWORD: secret, PGUSER: postgres, FIRST_START: "CREATE TABLESPACE fast LOCATION '/fast'"}
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 3s, start_period: 5m}
    volumes: [pg:/var/lib/postgresql/data, fast:/fast]
    x-backup: *rarely
    x-backup-database: postgres
  django:
    image: python:3.13-slim
    command: sleep 1800
    deploy: {placement: {constraints: [node.hostname==m1]}}
volumes: {pg: {}, fast: {}}
"""
DJANGO = """import django, time, uuid
from django.conf import settings
from django.core.management import call_command
apps = [f"django.contrib.{each}" for each in "auth contenttypes sessions sites flatpages redirects".split()]
login = dict(ENGINE="django.db.backends.postgresql", HOST="pg", NAME="django", USER="django", PASSWORD="other")
settings.configure(INSTALLED_APPS=apps, DATABASES={"default": login}, SECRET_KEY="key", TIME_ZONE="UTC")
django.setup()
from django.contrib.auth.models import User
"""
SCHEMAS = r"""CREATE USER django PASSWORD 'other'; CREATE DATABASE django OWNER django TABLESPACE fast;
CREATE DATABASE zabbix; ALTER DATABASE zabbix SET work_mem = '9MB'; ALTER SYSTEM SET max_connections = 300;
CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman; CREATE EXTENSION earthdistance CASCADE;
CREATE TABLE visits (n int NOT NULL) PARTITION BY RANGE (n);
SELECT partman.create_parent('public.visits', 'n', 'native', '100'); INSERT INTO visits SELECT generate_series(1, 400);
CREATE TABLE places (lat float, spot earth GENERATED ALWAYS AS (ll_to_earth(lat, lat)) STORED);
CREATE INDEX ON places USING gist (ll_to_earth(lat, 0)); INSERT INTO places SELECT generate_series(1, 80);
"""
CONTENTS = {
    "blog_pg": "pg_dumpall",
    "blog_db": 'MYSQL_PWD=$(cat "$MARIADB_ROOT_PASSWORD_FILE") mariadb-dump -A --ignore-database=mysql --routines '
    "--skip-extended-insert --compact --hex-blob",
}
COUNTERS = re.compile(r"restrict |setval|AUTO_INCREMENT=|INSERT INTO `wp_(options|term_taxonomy|posts)`")


def postgres() -> oci_layout.Image:
    plain = postgres_image.like_official()
    version = max(Path("/usr/lib/postgresql").iterdir()).name
    unpacked = debian_packages.layer("busybox", "", f"zabbix-server-pgsql postgresql-{version}-partman")
    contrib = (
        oci_layout.copied(str(each)[1:], each)
        for name in ("cube", "earthdistance")
        for each in Path("/usr").glob(f"*/postgresql/{version}/*/{name}[.-]*")
    )
    own = (
        *(each for each in unpacked if each.path.startswith(("usr/share/zabbix", "usr/share/postgresql"))),
        *contrib,
        oci_layout.directory("fast", uid=999),
    )
    return oci_layout.Image((*plain.layers, own), plain.config)


def contents(dev: DevAppCluster) -> Counter[str]:
    """The schemas, rows, roles and settings of both servers, a line each."""
    texts = (
        dev.covey("exec", name, "sh", "-c", command, timeout_s=300) for name, command in CONTENTS.items()
    )
    return Counter("".join(texts).splitlines())


def test_schemas_rows_and_settings_come_back_on_another_node(dev: DevAppCluster, tmp_path: Path) -> None:
    def django(code: str, *options: str) -> str:
        return dev.covey("exec", *options, "blog_django", "python", "-c", DJANGO + code, timeout_s=300)

    blog = Blog(dev, tmp_path)
    images.load(dev, "postgres:17", postgres())
    images.load(dev, "python:3.13-slim", images.python())
    (blog.folder / "compose.override.yaml").write_text(OVERRIDE)
    (tmp_path / "env").write_text(
        f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={secrets.token_hex()}\n"
    )
    blog.covey("secret", "create", "backups", str(tmp_path / "env"))
    blog.covey("backup", "destination", "backups")
    blog.covey("node", "update", "--label-add", "data=true", "w2")
    blog.up()
    blog.install()
    fill = (
        'echo "$0" | $1 && cd /usr/share/zabbix* && zcat schema.sql.gz images.sql.gz data.sql.gz | $1 zabbix'
    )
    blog.covey("exec", "blog_pg", "sh", "-c", fill, SCHEMAS, "psql -q -v ON_ERROR_STOP=1")
    django("call_command('migrate')")
    django("while True: User.objects.create_user(uuid.uuid4().hex); time.sleep(0.1)", "--detach")
    blog.post()

    before = contents(dev)
    with traffic({blog.post: 1}):
        users, posts = int(django("print(User.objects.count())")), dict(blog.posts)
        assert warnings_in(blog.covey("backup", "run", *CONTENTS)) == []
    after = contents(dev)
    assert int(django("print(User.objects.count())")) > users

    nodes.power_loss(dev.paths, "w2")
    shutil.rmtree(dev.paths.state("w2") / "volumes")
    blog.covey("node", "update", "--label-add", "data=true", "w1")
    dev.until(
        "both to wait for their data",
        lambda: all("on node w2" in dev.covey("service", "ps", name, "--no-trunc") for name in CONTENTS),
        180,
    )
    assert "max_connections = '300'" in blog.covey("backup", "restore", "blog_pg")
    blog.covey("backup", "restore", "blog_db")

    restored = contents(dev)
    assert not (before & after) - restored
    assert [line for line in restored - (before | after) if not COUNTERS.search(line)] == []
    print(f"{restored.total()} lines of schemas, rows and settings are as before")
    blog.covey("node", "rm", "--force", "w2")
    for name in CONTENTS:
        dev.until_ready(name)
    assert int(django("User.objects.create_user('new'); print(User.objects.count())")) > users
    blog.posts = posts
    blog.post()
    blog.check_data()
