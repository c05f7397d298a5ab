"""What a project's tests do with Testcontainers for Python. `test_testcontainers.py` runs it."""

import os
import unittest
from pathlib import Path
from urllib.request import urlopen

from testcontainers.core import wait_strategies as waits
from testcontainers.core.container import DockerContainer
from testcontainers.core.network import Network

IMAGE, CHECKED_IMAGE = os.environ["IMAGE"], os.environ["CHECKED_IMAGE"]


def server(image: str = IMAGE) -> DockerContainer:
    return (
        DockerContainer(image).with_exposed_ports(80).waiting_for(waits.LogMessageWaitStrategy("listening"))
    )


def page(container: DockerContainer, path: str = "", host: str = "") -> bytes:
    host = host or container.get_container_host_ip()
    with urlopen(f"http://{host}:{container.get_exposed_port(80)}/{path}", timeout=20) as answer:
        return answer.read()


def printed(container: DockerContainer, command: str) -> str:
    done = container.exec(command)
    assert done.exit_code == 0, done.output
    return done.output.decode()


class Scenarios(unittest.TestCase):
    def test_a_server_answers_after_each_wait(self) -> None:
        for image, wait in (
            (IMAGE, waits.LogMessageWaitStrategy("listening")),
            (IMAGE, waits.HttpWaitStrategy(80)),
            (CHECKED_IMAGE, waits.HealthcheckWaitStrategy()),
        ):
            with self.subTest(wait), server(image).with_env("DELAY_S", "1").waiting_for(wait) as container:
                assert page(container) == b"hello"

    def test_a_command_has_its_exit_code_and_both_streams(self) -> None:
        with DockerContainer(IMAGE, command="sh -c 'echo out; echo err >&2; exit 3'") as container:
            assert container.wait() == 3
            assert container.get_logs() == (b"out\n", b"err\n")

    def test_copies_from_before_and_after_the_start_outlast_a_restart(self) -> None:
        with server().with_copy_into_container(b"early", "/www/early") as container:
            container.copy_into_container(b"in the volume", "/data/late")
            container.get_wrapped_container().restart()
            waits.HttpWaitStrategy(80).wait_until_ready(container)
            assert page(container, "early") == b"early"
            container.copy_from_container("/data/late", Path("late"))
            assert Path("late").read_text() == "in the volume"

    def test_containers_of_a_network_find_each_other(self) -> None:
        with (
            Network() as network,
            server().with_name("web").with_network(network).with_network_aliases("www") as web,
            server() as late,
        ):
            network.connect(late.get_container_id(), ["late"])
            for name in ("www", "web", web.get_docker_client().bridge_ip(web.get_container_id())):
                assert printed(late, f"timeout 20 wget -qO- http://{name}/") == "hello"
            assert printed(web, "timeout 20 wget -qO- http://late/") == "hello"
            assert page(web) == page(late) == b"hello"

    def test_the_default_network_has_addresses(self) -> None:
        container = server().start()  # it is left for Ryuk
        client, container_id = container.get_docker_client(), container.get_container_id()
        assert f"inet {client.bridge_ip(container_id)}/" in printed(container, "ip address")
        assert page(container, host=client.gateway_ip(container_id)) == b"hello"


if __name__ == "__main__":
    result = unittest.main(exit=False, verbosity=2, warnings="ignore").result
    os._exit(not result.wasSuccessful())  # as in a crash: at a normal exit, Testcontainers removes Ryuk
