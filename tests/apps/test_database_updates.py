"""PostgreSQL and MariaDB are updated and rolled back with each order, while a client inserts rows."""

import os
import re

import pytest

from devcluster import cluster
from tests.apps import images
from tests.apps.app_cluster import DevAppCluster
from tests.support.commands import warm_covey
from tests.support.data import mariadb_image

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

SERVERS = {
    "PostgreSQL": (
        "postgres:17",
        "/var/lib/postgresql/data",
        "pg_isready -h 127.0.0.1 -U postgres",
        "PGCONNECT_TIMEOUT=5 PGPASSWORD=secret psql -h db -U postgres -Atc",
    ),
    "MariaDB": (
        "mariadb:11",
        mariadb_image.DATA,
        "healthcheck.sh",
        "mariadb --connect-timeout=5 -h db -u root -psecret app -Ne",
    ),
}
_VARIABLES = ("-ePOSTGRES_PASSWORD=secret", "-eMARIADB_ROOT_PASSWORD=secret", "-eMARIADB_DATABASE=app")


@pytest.mark.parametrize("server", SERVERS)
def test_no_acknowledged_row_is_lost(dev: DevAppCluster, server: str) -> None:
    image, data, check, sql = SERVERS[server]
    images.load(dev, image, images.STAND_INS[image]())
    dev.covey("network", "create", "back")
    common = ("service", "create", "--network=back", "--constraint=node.hostname==m1")
    health = ("--health-cmd", check, "--health-start-period=5m", "--health-start-interval=1s")
    mount = ("--mount", f"source=db,target={data}", "--stop-grace-period=1m")
    dev.covey(*common, "--name=db", *_VARIABLES, *health, *mount, image, timeout_s=600)
    insert = f'{sql} "INSERT INTO t VALUES ($((n)))" && echo "acknowledged $n"'
    script = f"until {sql} 'CREATE TABLE t (n int)'; do sleep 1; done; while sleep 0.2; do n=$((n+1)); {insert}; done"
    dev.covey(*common, "--name=client", "--init", "--entrypoint=sh", image, "-c", script, timeout_s=600)

    def acknowledged() -> set[str]:
        return set(re.findall(r"acknowledged (\d+)", dev.covey("service", "logs", "client")))

    def warnings_of(*change: str) -> str:
        done = warm_covey.run(("service", *change, "db"), os.environ | cluster.exports(dev.paths, "m1"), 600)
        print(done.stdout, done.stderr)
        assert done.returncode == 0
        return done.stderr

    for order in ("start-first", "stop-first"):
        update = ("update", f"--env-add=ORDER={order}")
        said = warnings_of("update", "-d", f"--update-order={order}", f"--rollback-order={order}")
        assert (f"holds the files of {server}" in said) is (order == "start-first")
        for change in (update, ("rollback",)):
            (old,) = dev.running("db")
            assert "start-first" not in warnings_of(*change)  # it is said once
            assert old.id not in [each.id for each in dev.running("db")]
            enough = len(acknowledged()) + 5
            dev.until("further rows", lambda enough=enough: len(acknowledged()) >= enough)
    rows = acknowledged()
    assert rows <= set(dev.covey("exec", "client", "sh", "-c", f"{sql} 'SELECT n FROM t'").split())
    print(f"{server} has all {len(rows)} acknowledged rows")
