"""What visitors of the Django sample get during a maintenance, and while one client floods its login."""

import http.client
import json
import ssl
import statistics
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from threading import Event

import pytest

from devcluster.paths import OUTSIDE, address_of
from tests.apps.app_cluster import DevAppCluster
from tests.apps.sample import traffic
from tests.apps.shop import Shop

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(1800)]

VISITOR, BOT = "198.51.100.7", "203.0.113.9"
FLOODERS, MEASURED_S = 16, 10
_LOGIN = """def login(request):
    from django.contrib.auth.hashers import make_password  # what Django does for an unknown user

    return answer(known=not make_password("guess"))


urlpatterns = [path("login", login), """


@pytest.fixture
def shop(dev: DevAppCluster, tmp_path: Path) -> Shop:
    """It has a login page. The host outside is its owner's, and also a load balancer for other clients."""
    made = Shop(dev, tmp_path)
    made.edit("app/shop/urls.py", "urlpatterns = [", _LOGIN)
    made.load_image()
    made.deploy()
    made.covey("cluster", "update", "--route-trusted-proxies", address_of(OUTSIDE))
    dev.until("the first order", made.order)
    return made


class Client:
    def __init__(self, shop: Shop, address: str) -> None:
        self._shop, self._headers = shop, {"X-Forwarded-For": address}
        self._tls = ssl.create_default_context(cadata=shop.dev.root_certificate())

    def connect(self) -> closing[http.client.HTTPConnection]:
        connection = http.client.HTTPConnection(self._shop.host)
        connection.sock = self._tls.wrap_socket(
            self._shop.dev.connect(443, 120), server_hostname=self._shop.host
        )
        return closing(connection)

    def ask(self, connection: http.client.HTTPConnection, path: str) -> tuple[int, bytes]:
        connection.request("GET", path, headers=self._headers)
        with connection.getresponse() as response:
            return response.status, response.read()

    def get(self, path: str = "/") -> tuple[int, bytes]:
        with self.connect() as connection:
            return self.ask(connection, path)


def test_a_release_with_a_migration_passes_during_maintenance(shop: Shop) -> None:
    visitor, seen = Client(shop, VISITOR), list[tuple[int, bytes]]()
    closed = ("--message", "Back at 14:00", "--allow-from", address_of(OUTSIDE))
    shop.covey("service", "maintenance", "on", *closed, "shop_nginx")
    with traffic({lambda: seen.append(visitor.get()): 0.1}), shop.customers():
        shop.release()
        status = shop.covey("cluster", "status")
    print(f"visitors got {Counter(code for code, _ in seen)}")
    assert {(code, b"Back at 14:00" in page) for code, page in seen} == {(503, True)}
    assert "shop_nginx" not in status
    assert "in maintenance" in shop.covey("service", "ls")
    assert shop.sql("SELECT count(note_2) FROM shop_order") == ["0"]
    shop.covey("service", "maintenance", "off", "shop_nginx")
    assert json.loads(visitor.get()[1])["version"] == "2"
    shop.check_data()
    shop.covey("stats", "--since", "1h", "shop_nginx")


def test_a_rate_limit_keeps_a_flood_of_the_login_from_the_tasks(shop: Shop) -> None:
    visitor, bot = Client(shop, VISITOR), Client(shop, BOT)

    def flood(over: Event) -> Counter[int]:
        answers = Counter[int]()
        with bot.connect() as connection:
            while not over.is_set():
                answers[bot.ask(connection, "/login")[0]] += 1
                over.wait(0.05)  # the network's delay
        return answers

    def measure(title: str, flooders: int) -> Counter[int]:
        over, times_ms = Event(), list[float]()
        with ThreadPoolExecutor(FLOODERS) as pool:
            floods, end_s = [pool.submit(flood, over) for _ in range(flooders)], time.monotonic() + MEASURED_S
            try:
                while (began_s := time.monotonic()) < end_s or len(times_ms) < 10:
                    assert visitor.get()[0] == 200
                    times_ms.append((time.monotonic() - began_s) * 1000)
                    over.wait(0.1)
            finally:
                over.set()
        answers = sum((each.result() for each in floods), Counter[int]())
        median, slow = statistics.median(times_ms), statistics.quantiles(times_ms, n=10)[-1]
        print(
            f"{title}: {len(times_ms)} pages, median {median:.0f} ms, p90 {slow:.0f} ms; the bot got {answers}"
        )
        return answers

    measure("no flood", 0)
    assert set(measure("flood", FLOODERS)) == {200}
    shop.covey("service", "update", "--detach", "--route-rate-limit", "/login=10/h", "shop_nginx")
    shop.dev.until("the limit", lambda: bot.get("/login")[0] == 429)
    assert set(measure("flood with the limit", FLOODERS)) == {429}
    assert visitor.get("/login")[0] == 200
    shop.covey("stats", "--since", "1h")
