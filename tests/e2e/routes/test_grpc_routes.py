"""grpcio as client and as task, through the routes of all nodes, during an update and a rollback."""

import sys
import sysconfig
from contextlib import ExitStack
from pathlib import Path

import pytest

from devcluster.images import oci_layout
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.database_image import push
from tests.support.routes.grpc_client import SERVER, grpc_client
from tests.support.routes.route_clients import RouteClient
from tests.support.traffic.load_image import python_layer

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]
SHOP = "https://shop.test"


def grpc_image() -> oci_layout.Image:
    """`grpc_server.py` on port 50051. Its argument is the name that it answers with."""
    packages = sysconfig.get_path("purelib")
    modules = "concurrent.futures.thread, pathlib, signal, grpc._server, grpc._utilities"
    imports = f"sys.path.append({packages!r}); import {modules}"
    layers = (
        oci_layout.busybox_layer(),
        tuple(python_layer(imports)),
        (oci_layout.copied("server.py", SERVER),),
    )
    entrypoint = [str(Path(sys.executable).resolve()), "-S", "/server.py", "0.0.0.0:50051"]
    return oci_layout.Image(
        layers, {"Entrypoint": entrypoint, "Env": ["PATH=/bin", f"PYTHONPATH={packages}"]}
    )


@pytest.mark.usefixtures("quick_commands")
def test_an_update_loses_no_call_and_lets_a_stream_end(dev: DevCluster, tmp_path: Path) -> None:
    options = ("--route", "shop.test=50051,protocol=h2c", "--replicas", "2", "--drain-time", "10m")
    options += ("--update-order", "start-first", "--health-cmd", "netstat -ltn | grep -q 50051")
    options += ("--health-interval", "500ms", "--health-start-period", "5m")
    dev.create("api", *options, push(dev.paths, "load/grpc", grpc_image()), "old")
    (root := tmp_path / "root.pem").write_text(dev.until("the root", lambda: dev.covey("route", "ca")))
    nodes = [RouteClient(dev.paths.netns(OUTSIDE), address_of(node), root) for node in dev.config.nodes]
    dev.until("the certificate", lambda: all(each.serial_number("shop.test") for each in nodes))
    with ExitStack() as stack:
        clients = [stack.enter_context(grpc_client(each, SHOP)) for each in nodes]
        for each in clients:
            each.check_streams()
        calls = [stack.enter_context(each.calling()) for each in clients]

        def until_only(name: str) -> None:
            dev.until(f"only {name} tasks", lambda: all(each.answered[-20:] == [name] * 20 for each in calls))

        with clients[0].stream() as echo:
            assert echo(b"before") == b"before"
            old = {each.id for each in dev.running("api")}
            dev.covey("service", "update", "--detach", "--update-parallelism", "2", "--args", "new", "api")
            until_only("new")
            assert echo(b"after") == b"after"
        dev.until("the old tasks to end", lambda: old.isdisjoint(each.id for each in dev.running("api")))
        dev.covey("service", "rollback", "api")
        until_only("old")
    assert [each.lost for each in calls] == [[]] * len(calls)
    print(f"{sum(len(each.answered) for each in calls)} unary calls, none lost")
