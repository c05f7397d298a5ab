"""The Django sample: its releases, its customers, and a record of what it has acknowledged to them."""

import json
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from devcluster.images import oci_layout
from tests.apps import images
from tests.apps.app_cluster import AppCluster
from tests.apps.sample import SAMPLES, Sample, Traffic, traffic, warnings_in

SLOW_S = 30
_MIGRATION = """from django.db import migrations
class Migration(migrations.Migration):
    dependencies = [("shop", "{after}")]
    operations = [migrations.RunSQL("ALTER TABLE shop_order ADD COLUMN {column} text")]
"""


@dataclass(frozen=True)
class Mistake:
    """An edit that spoils a release, and a pattern for the cause, which the team must be shown."""

    name: str
    file: str
    old: str
    new: str
    cause: str


def _before(name: str, module: str, place: str, code: str, cause: str) -> Mistake:
    return Mistake(name, f"app/shop/{module}.py", place, code + place, cause)


FAILED_MIGRATION = Mistake(
    "failed migration", "app/shop/migrations/{newest}.py", " text", " text NOT NULL", "contains null values"
)
WRONG_HOST = Mistake("wrong database host", "stack.yml", "DB_HOST: db", "DB_HOST: dv", 'host name "dv"')
BAD_NGINX = Mistake("missing semicolon", "nginx.conf", "keepalive 16;", "keepalive 16", r"emerg.*keepalive")
MISSING_MODULE = _before(
    "missing module", "wsgi", "application =", "import stripe\n", "No module named 'stripe'"
)
UNHEALTHY = _before(
    "never healthy", "urls", "return answer()", "settings.CURRENCY; ", "no attribute 'CURRENCY'"
)
TOO_LARGE = _before(
    "out of memory",
    "wsgi",
    "application =",
    "import time; time.sleep(5); cache = b'x' * 2**29\n",
    "memory",
)
BAD_WORKER = _before(
    "worker crashes",
    "tasks",
    "app = ",
    "import sys\nif 'worker' in sys.argv: sys.exit('SMTP_HOST is not set')\n",
    "SMTP_HOST is not set",
)
LATE_CRASH = _before(  # gunicorn ends when a worker exits with 3
    "crash after turning healthy",
    "urls",
    "return answer()",
    "import os, threading; threading.Timer(5, lambda: (print('licence expired'), os._exit(3))).start(); ",
    "licence expired",
)
SLOW_CRASH = _before(
    "crash every 12 seconds",
    "wsgi",
    "application =",
    "import os, threading; threading.Timer(12, lambda: (print('pool exhausted'), os._exit(3))).start()\n",
    "pool exhausted",
)
BROKEN_PAGE = Mistake(
    "healthy, but orders fail", "app/shop/urls.py", '["item"]', '["sku"]', "KeyError: 'sku'"
)
GET_TRAFFIC = (LATE_CRASH, BROKEN_PAGE)
CHANGE_NO_TASK = (FAILED_MIGRATION, WRONG_HOST)


class Shop(Sample):
    def __init__(self, dev: AppCluster, folder: Path) -> None:
        super().__init__(dev, SAMPLES / "django" / "stack.yml", folder / "shop", f"shop.{dev.domain}")
        self.variables["SHOP_HOST"] = self.host
        self.version = 1
        self.orders = list[str]()
        self.replicas = list[str]()  # which one took each order
        self.uploads = dict[str, bytes]()
        self._newest_migration = "0001_initial"
        self.set_login("shop_1")
        settings = folder / "restic.env"
        settings.write_text(f"RESTIC_PASSWORD={secrets.token_hex()}\n{dev.backup_storage(folder)}")
        self.covey("secret", "create", "backups", str(settings))
        self.covey("backup", "destination", "backups")

    def set_login(self, user: str) -> None:
        (self.folder / "secrets/db_login").write_text(f"{user}:{secrets.token_hex(24)}\n")

    def deploy(self, *, exit_code: int = 0) -> str:
        self.variables["RELEASE"] = str(self.version)
        output = self.covey("stack", "deploy", "-c", "stack.yml", "shop", exit_code=exit_code)
        if exit_code == 0:
            # If a task had to be killed, gunicorn's log tells how far its shutdown got.
            assert warnings_in(output) == [], self.dev.covey("service", "logs", "-t", "--tail=20", "shop_web")
        return output

    def release(self, mistake: Mistake | None = None) -> str:
        with self.next_version(mistake):
            return self.deploy(exit_code=1 if mistake else 0)

    @contextmanager
    def next_version(self, mistake: Mistake | None = None) -> Iterator[None]:
        """Prepare the next version, which has a migration. The mistake is in this version only."""
        self.edit("app/shop/settings.py", f'VERSION = "{self.version}"', f'VERSION = "{self.version + 1}"')
        self.version += 1
        migration = _MIGRATION.format(after=self._newest_migration, column=f"note_{self.version}")
        self._newest_migration = f"{self.version:04}_note"
        (self.folder / f"app/shop/migrations/{self._newest_migration}.py").write_text(migration)
        with self._making(mistake) if mistake else nullcontext():
            self.load_image()
            yield

    def fail_and_recover(self, mistake: Mistake) -> str:
        """Return the output of the deploy, which must tell the cause. BROKEN_PAGE needs customers."""
        output = self.release(mistake)
        if mistake is BROKEN_PAGE:
            assert "Rolled back service shop_web" in output
            assert "Skipped shop_migrate" in output
        elif mistake not in CHANGE_NO_TASK:
            assert "covey stack rollback shop" in output
            self.covey("stack", "rollback", "shop")
        return output

    @contextmanager
    def _making(self, mistake: Mistake) -> Iterator[None]:
        file = mistake.file.format(newest=self._newest_migration)
        before = (self.folder / file).read_text()
        self.edit(file, mistake.old, mistake.new)
        yield
        (self.folder / file).write_text(before)

    def load_image(self) -> None:
        """Make what the Dockerfile makes, without a build, which copies the base image for each step."""
        base, paths = images.python(), sorted([self.folder / "app", *self.folder.glob("app/**/*")])
        own = [oci_layout.directory("srv"), oci_layout.directory("srv/uploads", uid=33, gid=33)]
        for path in paths:
            name = str(path.relative_to(self.folder))
            own.append(oci_layout.directory(name) if path.is_dir() else oci_layout.copied(name, path))
        variables = ["PATH=/usr/bin", "DJANGO_SETTINGS_MODULE=shop.settings", "PYTHONUNBUFFERED=1"]
        config: dict[str, object] = {"Env": variables, "WorkingDir": "/app", "User": "www-data"}
        images.load(self.dev, f"shop:{self.version}", oci_layout.Image((*base.layers, tuple(own)), config))

    def order(self, job_s: int = 0) -> str:
        item = secrets.token_hex(8)
        answer = json.loads(self.request(f"/order?seconds={job_s}", f"item={item}".encode()))
        self.acknowledged_s[item] = time.time()
        self.orders.append(item)
        self.replicas.append(answer["replica"])
        return item

    def upload(self) -> None:
        data = secrets.token_bytes(20_000)
        url = json.loads(self.request("/upload", data, "image/png"))["url"]
        self.acknowledged_s[url], self.uploads[url] = time.time(), data

    def customers(self, *, slow: bool = False, may_lose: bool = False) -> AbstractContextManager[Traffic]:
        """All send POSTs, which nginx does not retry. With `slow`, long requests and jobs are running at all times."""
        periods_s: dict[Callable[[], object], float] = {self.order: 0.25, self.upload: 3}
        if slow:
            periods_s[lambda: self.request(f"/?seconds={SLOW_S}", b"")] = 5
            periods_s[lambda: self.order(job_s=SLOW_S)] = 15
        return traffic(periods_s, may_lose=may_lose)

    def sql(self, statement: str) -> list[str]:
        return self.dev.covey("exec", "shop_db", "psql", "-U", "postgres", "-Atc", statement, "shop").split()

    def versions(self, service: str) -> set[int]:
        """What the running containers of a service have in their files."""
        read = ("grep", "^VERSION", "shop/settings.py")
        tasks = self.dev.covey(
            "service", "ps", "-q", "--filter=desired-state=running", f"shop_{service}"
        ).split()
        return {int(self.dev.covey("exec", task, *read).split('"')[1]) for task in tasks}

    def check_serves(self, version: int) -> None:
        assert self.versions("web") == self.versions("worker") == {version}
        assert json.loads(self.request("/"))["version"] == str(version)

    def check_data(self) -> None:
        self.check_stored()
        self.until_invoiced(self.orders)

    def until_invoiced(self, orders: list[str]) -> None:
        waiting = "SELECT item FROM shop_order WHERE NOT invoiced"
        self.dev.until_none("orders without an invoice", lambda: set(orders) & set(self.sql(waiting)))

    def check_stored(self) -> None:
        """Each acknowledged order is stored once, and each upload is served as it was sent."""
        rows = self.sql("SELECT item FROM shop_order")
        assert len(rows) == len(set(rows))
        assert not set(self.orders) - set(rows)
        assert not [url for url, data in self.uploads.items() if self.request(url) != data]
        print(f"all {len(self.orders)} orders and {len(self.uploads)} uploads are there", flush=True)
