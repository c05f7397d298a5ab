"""A service that remembers what its database no longer has is restarted, and the commands say so."""

from pathlib import Path

import pytest

from devcluster import cluster, nodes
from tests.support.clusters.dev_cluster import TIMEOUT_S, DevCluster
from tests.support.commands import warm_covey

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands")]
STACK = """
x-quick: &quick
  image: {image}
  init: true
  stop_grace_period: 1s
  deploy: {{update_config: {{monitor: 1s, failure_action: rollback}}, placement: {{constraints: [node.hostname==w1]}}}}
services:
  db:
    <<: *quick
    command: [sh, -c, "[ -e /data/row ] || echo first >/data/row; exec httpd -f -h /data"]
    volumes: [data:/data]
  app:
    <<: *quick
    command: [sh, -c, "until wget -qO /tmp/row db/row; do sleep 0.1; done; grep -v bad /tmp/row && exec sleep {number}"]
    depends_on: [db]
  other: {{<<: *quick, command: sleep 1000}}
volumes: {{data: {{}}}}
"""


class Shop:
    """Its app has read the row `second`, and an archive has the row `first`."""

    def __init__(self, dev: DevCluster, folder: Path) -> None:
        self.dev, self.folder = dev, folder
        self.deploy(1000)
        self.until_app_has("first")
        self.covey("volume backup shop_data -o first.tar")
        self.write("second")
        self.deploy(2000)
        self.until_app_has("second")

    def covey(self, words: str, code: int = 0) -> str:
        done = warm_covey.run(words.split(), cluster.exports(self.dev.paths, "m1"), TIMEOUT_S, self.folder)
        print(f"$ covey {words}\n{done.stdout}{done.stderr}")
        assert done.returncode == code
        return done.stdout + done.stderr

    def deploy(self, number: int) -> str:
        (self.folder / "stack.yaml").write_text(STACK.format(image=self.dev.tools, number=number))
        return self.covey("stack deploy -q -c stack.yaml shop")

    def write(self, row: str) -> None:
        self.dev.covey("exec", "shop_db", "sh", "-c", f"echo {row} >/data/row")

    def until_app_has(self, row: str) -> None:
        read = ("exec", "shop_app", "sh", "-c", "cat /tmp/row || :")
        self.dev.until(f"the app to have {row}", lambda: self.dev.covey(*read).strip() == row)

    def history(self) -> list[object]:
        found = self.dev.call(lambda client: client.services())
        return [
            (each.revision, each.service.previous_revision_id, each.service.last_deploy) for each in found
        ]


def test_a_restore_restarts_the_dependents_and_is_no_change_of_the_stack(
    dev: DevCluster, tmp_path: Path
) -> None:
    shop = Shop(dev, tmp_path)
    history, other = shop.history(), dev.running("shop_other")
    shop.covey("service stop shop_db")
    assert "Once shop_db serves, shop_app is restarted" in shop.covey("volume restore shop_data first.tar")
    said = shop.covey("service start shop_db")
    assert "shop_app is restarted" in said
    assert "covey service restart shop_other  #" in said
    shop.until_app_has("first")
    app = dev.running("shop_app")
    shop.deploy(2000)
    assert shop.history() == history
    assert [e.id for e in dev.running("shop_app") + dev.running("shop_other")] == [app[0].id, other[0].id]


@pytest.mark.campaign
def test_the_flag_the_exit_code_and_a_rollback(dev: DevCluster, tmp_path: Path) -> None:
    shop = Shop(dev, tmp_path)
    shop.covey("service stop shop_db")
    assert "shop_app is not restarted" in shop.covey("volume restore --no-restart shop_data first.tar")
    assert "covey service restart shop_app  # --no-restart was given" in shop.covey("service start shop_db")
    shop.until_app_has("second")

    shop.write("bad")
    shop.covey("service stop shop_db")
    shop.covey("volume revert shop_data")
    dev.kill("m1", "manager")
    dev.until_agents_answer()
    shop.covey("service start --detach shop_db")
    dev.until("the app to restart", lambda: len(dev.tasks("shop_app")) == 3)
    dev.until_ready("shop_app")

    shop.covey("service stop shop_db")
    shop.covey("volume revert --newest shop_data")
    said = shop.covey("service start shop_db", code=1)
    assert "shop_app has not come up after its restart" in said
    shop.write("third")
    shop.covey("stack rollback shop")
    assert dev.call(lambda client: client.get_service("shop_app")).revision.restores == 1


@pytest.mark.campaign
def test_an_idle_connection_fails_once_the_task_of_a_lost_node_is_replaced(dev: DevCluster) -> None:
    dev.covey("network", "create", "inner")
    serve = ("nc", "-ll", "-p", "80", "-e", "sh", "-c", "hostname; cat")
    dev.create("server", "--network=inner", "--init", "--constraint=node.role==worker", dev.tools, *serve)
    call = "mkfifo /tmp/silent; while sleep 0.1; do nc server 80 <>/tmp/silent >>/tmp/answers; done"
    dev.create(
        "client", "--network=inner", "--init", "--constraint=node.role==manager", dev.tools, "sh", "-c", call
    )

    def servers() -> set[str]:
        return set(dev.covey("exec", "client", "cat", "/tmp/answers").split())

    dev.until("the first connection", servers)
    nodes.power_loss(dev.paths, dev.running("server")[0].node)
    dev.until("a connection to the next task", lambda: len(servers()) == 2)
