"""The node's resolv.conf changes while tasks are running."""

from agent.dns.feed import Upstream
from agent.tasks.events import AssignmentsReceived, CreateContainer, ResolvConfRead, UpdateResolver
from covey.model.specs import DnsConfig
from tests.support.agents.task_host import TaskHost, full, revision, task

VPN = "search corp.example\nnameserver 10.8.0.1\nnameserver 10.8.0.2\n"
SERVERS = (Upstream("10.8.0.1"), Upstream("10.8.0.2"))


def read(host: TaskHost, text: str) -> list[UpdateResolver]:
    return [each for each in host.step(ResolvConfRead(text)) if isinstance(each, UpdateResolver)]


def test_running_and_new_tasks_use_the_new_name_servers() -> None:
    host = TaskHost()
    host.settle()
    host.step(AssignmentsReceived(full(task("t1"))))
    host.run()
    (update,) = read(host, VPN)
    assert (update.resolver.task_id, update.resolver.netns) == ("t1", "/netns/t1")
    assert update.resolver.upstreams == SERVERS
    assert read(host, VPN) == []
    host.step(AssignmentsReceived(full(task("t1"), task("t2"), index=2)))
    host.run("t2")
    (created,) = [each for each in host.effects if isinstance(each, CreateContainer) and each.task_id == "t2"]
    assert created.resolver is not None
    assert (created.resolver.upstreams, created.resolver.search) == (SERVERS, ("corp.example",))


def test_a_file_without_name_servers_is_ignored() -> None:
    host = TaskHost()
    read(host, VPN)
    for text in ("", "# NetworkManager\n", "search else.example\n"):
        read(host, text)
        assert (host.tasks.node.upstreams, host.tasks.node.search) == (SERVERS, ("corp.example",))


def test_tasks_with_servers_of_their_own_keep_them() -> None:
    host = TaskHost()
    host.settle()
    own = revision(dns=DnsConfig(nameservers=("192.0.2.53",)))
    host.step(AssignmentsReceived(full(task("t1"), revisions=(own,))))
    host.run()
    assert host.starts == ["t1"]
    assert read(host, VPN) == []
