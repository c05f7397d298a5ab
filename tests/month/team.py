"""A team's three applications on one cluster: their visitors, and what must hold after each event."""

import random
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from threading import Event, Thread

from tests.apps.blog import Blog
from tests.apps.sample import Sample, traffic
from tests.apps.shop import Shop
from tests.apps.stores import Etcd
from tests.month.host_cluster import HostCluster
from tests.support.hosts.served_tasks import https, until_serves
from tests.support.hosts.systemd_hosts import Host


class Team:
    def __init__(self, cluster: HostCluster, folder: Path, seed: int) -> None:
        self.cluster, self.chance = cluster, random.Random(seed)
        self.shop, self.blog = Shop(cluster, folder), Blog(cluster, folder)
        self.etcd = Etcd(cluster, "etcd", folder, "etcd", 2379)
        self.covey = self.shop.covey
        self.good_version = self.shop.version
        self.requests = Counter[str]()
        self.standbys = dict[str, str]()  # the volume of each service that has one
        self.saved = {  # the services with backups, and where their writes are recorded
            "shop_db": (self.shop, "orders"),
            "shop_web": (self.shop, "uploads"),
            "blog_db": (self.blog, "posts"),
            "blog_wordpress": (self.blog, "uploads"),
        }
        # These hosts have no cgroup controllers.
        self.shop.edit("stack.yml", "      resources: {limits: {memory: 256M}}\n", "")
        html, db = '    volumes: ["html:/var/www/html"]\n', '    volumes: ["db:/var/lib/mysql"]\n'
        daily = '    x-backup: "@daily keep-daily=14"\n'
        self.blog.edit("compose.yaml", html, html + daily)
        self.blog.edit("compose.yaml", db, f"{db}{daily}    x-backup-database: mariadb\n")

    def deploy_all(self) -> None:
        self.etcd.covey("stack", "deploy", "-c", "stack.yml", "etcd")
        self.shop.covey("stack", "deploy", "-c", "stack.yml", "shop")
        self.blog.covey("compose", "up", "-d")

    def open(self) -> None:
        """Deploy for the first time, and give each application some data."""
        self.covey("network", "create", "backend")
        self.shop.load_image()
        self.deploy_all()
        self.cluster.until("the blog's certificate", lambda: self.blog.request("/wp-admin/install.php"))
        self.blog.install()
        self.until_every_host_serves()
        self.shop.upload()
        self.blog.upload()

    def status(self) -> str:
        status = self.covey("cluster", "status")
        if "audit found problems" in status:  # a new audit may not find them any more
            for host in self.cluster.nodes:
                print(host.name, host.attempt("journalctl -o cat -u coveyd | grep ' audit: '").stdout)
        return status

    def follow(self, advice: str, command: str, *more: str, exit_code: int = 0) -> str:
        """Type a command that Covey has advised."""
        assert f"covey {command}" in advice
        return self.covey(*command.split(), *more, exit_code=exit_code)

    def give_up(self, service: str, moment: str) -> None:
        """Stop expecting what a service has acknowledged after a moment that Covey has named."""
        self.give_up_since(service, datetime.fromisoformat(moment.replace(" UTC", "Z")).timestamp())

    def give_up_since(self, service: str, after_s: float) -> list[str]:
        """Stop expecting what a service has acknowledged from a time until now, and return that."""
        app, name = self.saved[service]
        record = getattr(app, name)
        later = [key for key in list(record) if app.acknowledged_s[key] > after_s]
        print(
            f"{service} may lose {len(later)} of {len(record)} {name}, since {time.ctime(after_s)}",
            flush=True,
        )
        for key in later:
            record.pop(record.index(key) if isinstance(record, list) else key)
        assert record
        return later

    def saved_on(self, host: Host) -> list[str]:
        """List the services with backups that run on a host."""
        return [each for each in self.saved if host.name in self.cluster.nodes_of(each)]

    @contextmanager
    def _outages(self) -> Iterator[None]:
        """Print each application's longest times without an acknowledged write."""
        ended, counts, times_s = Event(), dict[str, int](), defaultdict[str, list[float]](list)

        def watch() -> None:
            while not ended.wait(0.2):
                records = {"shop": self.shop.orders, "blog": self.blog.posts, "etcd": self.etcd.acknowledged}
                for name, record in records.items():
                    if (count := len(record)) > counts.get(name, -1):
                        times_s[name].append(time.monotonic())
                    counts[name] = count

        (watcher := Thread(target=watch)).start()
        try:
            yield
        finally:
            ended.set()
            watcher.join()
            for name, each in times_s.items():
                gaps = sorted((round(b - a) for a, b in pairwise([*each, time.monotonic()])), reverse=True)
                print(f"{name}: the longest times without a write were {gaps[:4]} s", flush=True)

    @contextmanager
    def visitors(self, *interrupted: Sample) -> Iterator[ExitStack]:
        """Write to all applications until they have recovered from a block, and then check all data.

        Only those that are `interrupted` may fail requests. The yielded stack is closed after the last answer.
        """
        shop, blog, etcd = self.shop, self.blog, self.etcd
        clients = {
            shop: traffic({shop.order: 0.5, shop.upload: 5}, may_lose=shop in interrupted),
            blog: traffic({blog.post: 5, blog.upload: 5}, may_lose=blog in interrupted),
            etcd: etcd.writers(may_lose=etcd in interrupted),
        }
        earlier = len(shop.orders)
        with ExitStack() as afterwards, ExitStack() as stack:
            visits = {app: stack.enter_context(each) for app, each in clients.items()}
            stack.enter_context(self._outages())
            yield afterwards
            self.until_every_host_serves()
        for app, each in visits.items():
            when = "during outages" if app in interrupted else "otherwise"
            self.requests.update({f"sent {when}": len(each.sent), f"failed {when}": len(each.lost)})
        if records := self.cluster.records:
            assert not records.unexcused
        shop.check_serves(self.good_version)
        shop.check_stored()
        # The shop does not retry a job that has failed for lack of its database.
        shop.until_invoiced([shop.order()] if shop in interrupted else shop.orders[earlier:])
        blog.check_data()
        etcd.check_data()
        self.cluster.until_sent(*self.standbys.values())

    def until_every_host_serves(self) -> None:
        def serves() -> bool:
            for _ in range(3):  # for each replica
                self.shop.order()
                self.etcd.write()
            self.blog.post()
            return True

        cluster, began_s = self.cluster, time.monotonic()
        cluster.until_none("unsettled services or managers", cluster.unsettled)
        for host in cluster.nodes:
            until_serves(cluster.hosts, https(host), 3)  # the README's service
            with cluster.only(host):
                cluster.until(f"{host.name} to serve all applications", serves)
        print(f"every host served after {time.monotonic() - began_s:.0f} s", flush=True)
