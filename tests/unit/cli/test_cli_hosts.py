"""Packages, logins and the order of an upgrade: what `covey node add` and `cluster upgrade` do without a cluster."""

import asyncio
from contextlib import closing
from pathlib import Path

import pytest

from cli.hosts.login_address import nat_notes, preferred_address
from cli.hosts.package_file import common_version, is_newer, read_package
from cli.hosts.remote_host import RemoteHost, parse_login
from cli.hosts.upgrade_order import blocking_managers, in_order, why_not_back
from covey import limits
from covey.client.daemon import DaemonInfo
from covey.client.ssh_logins import one_login_per_host
from covey.client.ssh_tunnel import READY, open_tunnel
from covey.client.views import ClusterStatus, ManagerStatus, Reachability
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.io.waiting import within
from covey.model.objects import Node, NodeDescription, NodeStatus
from covey.model.states import NodeRole, NodeState
from tests.fakes.fake_hosts import FakeHosts, build_package

# As every release answers a user who may not use the socket. Through sudo, it connects.
FAR_COVEY = f"""
[ -e "$HOST/refuses" ] && echo "Error: this node is not a manager" >&2 && exit 1
[ $FAKE_UID = 0 ] || [ -w "${{COVEY_HOST#unix://}}" ] || {{ echo "Error: only root can use it" >&2; exit 1; }}
echo {READY.decode().strip()}
exec cat
"""


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeHosts:
    made = FakeHosts(tmp_path)
    (tmp_path / "socket").touch(0o400)
    made.add_blank("h1", tmp_path / "socket")
    for name, value in made.variables.items():
        monkeypatch.setenv(name, value)
    return made


def inspect(login: str) -> RemoteHost:
    return asyncio.run(RemoteHost.inspect(parse_login(login)))


@pytest.mark.parametrize(("version", "compression"), [("0.2.0", "zstd"), ("0.4.0.dev0+g1234abc", "xz")])
def test_a_package_tells_the_version_that_its_nodes_report(
    tmp_path: Path, version: str, compression: str
) -> None:
    package = read_package(str(build_package(tmp_path, version, compression=compression)))
    assert (package.covey_version, package.system, package.architecture) == (version, "debian13", "amd64")


def test_a_package_that_is_cut_anywhere_is_refused(tmp_path: Path) -> None:
    whole = build_package(tmp_path).read_bytes()
    for size in range(len(whole)):
        (tmp_path / "cut.deb").write_bytes(whole[:size])
        with pytest.raises(InvalidArgument, match=r"cut\.deb is not a complete Debian package"):
            read_package(str(tmp_path / "cut.deb"))


def test_other_packages_and_several_versions_are_refused(tmp_path: Path) -> None:
    with pytest.raises(InvalidArgument, match="is nginx"):
        read_package(str(build_package(tmp_path, Package="nginx")))
    with pytest.raises(InvalidArgument, match="cannot read"):
        read_package(str(tmp_path))
    with pytest.raises(InvalidArgument, match="one version"):
        common_version([read_package(str(build_package(tmp_path, each))) for each in ("0.4.0", "0.5.0")])


@pytest.mark.parametrize("text", ["-oProxyCommand=x", "root@-x", "a b", "h;reboot", "tcp://h", ""])
def test_a_login_is_neither_an_option_nor_a_command(text: str) -> None:
    with pytest.raises(InvalidArgument, match="is not a login"):
        parse_login(text)


def test_only_other_users_than_root_need_sudo_and_without_a_password(hosts: FakeHosts) -> None:
    assert inspect("root@h1").hostname == "h1"
    assert "sudo h1" not in hosts.calls
    with pytest.raises(FailedPrecondition, match=r"a password is required.*NOPASSWD"):
        inspect("admin@h1")
    hosts.set("h1", nopasswd="")
    assert inspect("admin@h1").architecture == "amd64"
    with pytest.raises(Unavailable, match="Could not resolve"):
        inspect("h9")


def test_a_host_gets_the_first_package_that_fits(hosts: FakeHosts) -> None:
    hosts.set("h1", status="installed", version="0.4.0-1+debian13")
    arm, too_new, older, fitting = (
        read_package(str(each))
        for each in (
            build_package(hosts.folder, "0.5.0", Architecture="arm64"),
            build_package(hosts.folder, "0.5.0", Depends="python3.99, libc6 (>= 2.41), runc | crun"),
            build_package(hosts.folder, "0.4.0.dev0"),
            build_package(hosts.folder, "0.5.0"),
        )
    )
    remote = inspect("h1")
    assert asyncio.run(remote.choose([arm, too_new, older, fitting])) == fitting
    with pytest.raises(FailedPrecondition) as refused:
        asyncio.run(remote.choose([arm, too_new, older]))
    for reason in (
        "is for arm64",
        "python3.99, libc6 (>= 2.41), runc | crun but",
        "is older than the host's 0.4.0-1",
    ):
        assert reason in str(refused.value)
    assert hosts.installations() == []


def test_a_failed_installation_is_not_complete_and_a_changed_file_is_not_installed(hosts: FakeHosts) -> None:
    package = read_package(str(build_package(hosts.folder)))
    hosts.set("h1", postinst="echo 'the manager has exited'; exit 1")
    with pytest.raises(FailedPrecondition, match="the manager has exited"):
        asyncio.run(inspect("h1").install(package))
    assert not inspect("h1").has(package)
    hosts.set("h1", postinst="")
    asyncio.run(inspect("h1").install(package))
    assert inspect("h1").has(package)
    package.path.write_bytes(b"changed")
    with pytest.raises(FailedPrecondition, match="not complete"):
        asyncio.run(inspect("h1").install(package))
    assert hosts.installations() == ["h1", "h1"]


def test_the_locks_of_a_first_boot_are_waited_for(
    hosts: FakeHosts, capsys: pytest.CaptureFixture[str]
) -> None:
    package = read_package(str(build_package(hosts.folder)))
    hosts.set("h1", **{"locked-qq": "", "locked-qy": "", "no-lists": ""})
    asyncio.run(inspect("h1").install(asyncio.run(inspect("h1").choose([package]))))
    assert inspect("h1").has(package)
    assert capsys.readouterr().err.count("another apt is running on ssh://h1") == 2


@pytest.mark.parametrize("is_installed", [False, True])
def test_a_coveyd_that_apt_has_not_restarted_is_restarted_once(hosts: FakeHosts, is_installed: bool) -> None:
    package = read_package(str(build_package(hosts.folder)))
    hosts.add_installed("h1", hosts.folder / "socket")
    hosts.set("h1", running="installed.old", **({"version": package.version} if is_installed else {}))
    for _ in range(2):
        asyncio.run(inspect("h1").bring_up(package))
        assert (hosts.calls.count("restart h1"), len(hosts.installations())) == (1, not is_installed)


def test_only_the_services_of_new_packages_are_disabled(hosts: FakeHosts) -> None:
    unpacked = ("haproxy (3)", "ssh (2) over (1)", "own (1)", "dbus (1)", "covey (1)")
    hosts.set("h1", postinst="\n".join(f"echo 'Unpacking {each} ...'" for each in unpacked))
    asyncio.run(inspect("h1").install(read_package(str(build_package(hosts.folder)))))
    disabled = [each for each in hosts.calls.splitlines() if each.startswith("disable")]
    assert disabled == ["disable --quiet --now haproxy.service"]


def test_a_pattern_for_packages_may_match_several(hosts: FakeHosts) -> None:
    both = [build_package(hosts.folder, each) for each in ("0.4.0", "0.5.0")]
    for command in (("node", "add"), ("cluster", "upgrade")):
        assert "name only one version" in hosts.covey(*command, "--package", *both, "h1", code=2)


@pytest.mark.parametrize(
    ("version", "than", "newer"),
    [
        ("0.10.0", "0.9.0", True),
        ("0.5.0", "0.5.0.dev0+gabc", True),
        ("0.5.0.dev0+gb", "0.5.0.dev0+ga", False),
    ],
)
def test_versions_have_an_order_but_commits_have_none(version: str, than: str, newer: bool) -> None:
    assert (is_newer(version, than), is_newer(than, version)) == (newer, False)


def test_a_host_that_has_refused_a_login_is_not_tried_again_at_once(
    hosts: FakeHosts, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def connect() -> None:
        async with open_tunnel(parse_login("h9"), "manager"):
            pass

    monkeypatch.setattr(limits, "ssh_retry_pause_s", 1000)
    with one_login_per_host():
        with pytest.raises(Unavailable, match="Could not resolve"):
            asyncio.run(connect())
        assert not asyncio.run(within(0.5, connect()))
    assert hosts.calls.count("ssh -T") == hosts.calls.count("ControlMaster=auto") == 1


def test_the_tunnel_tries_sudo_only_after_the_socket_has_refused(hosts: FakeHosts) -> None:
    async def connect(login: str) -> None:
        async with open_tunnel(parse_login(login), "manager"):
            pass

    hosts.add_program("covey", FAR_COVEY)
    (hosts.folder / "socket").chmod(0o600)
    asyncio.run(connect("anna@h1"))
    hosts.set("h1", refuses="")
    with pytest.raises(FailedPrecondition, match=r"h1: this node is not a manager$"):
        asyncio.run(connect("anna@h1"))
    assert "sudo h1" not in hosts.calls
    (hosts.folder / "h1/refuses").unlink()
    (hosts.folder / "socket").chmod(0o400)
    with pytest.raises(FailedPrecondition, match="NOPASSWD"):
        asyncio.run(connect("anna@h1"))
    hosts.set("h1", nopasswd="")
    asyncio.run(connect("anna@h1"))


def node(name: str, state: NodeState = NodeState.READY) -> Node:
    role = NodeRole.MANAGER if name.startswith("m") else NodeRole.WORKER
    description = NodeDescription(hostname=name, engine_version="0.4.0")
    return Node(id=name, role=role, description=description, status=NodeStatus(state=state))


def status(unreachable: str = "") -> ClusterStatus:
    """Three managers, of which m1 leads."""
    managers = (
        ManagerStatus(
            node_id=name,
            leader=name == "m1",
            voter=True,
            reachability=Reachability.UNREACHABLE if name == unreachable else Reachability.REACHABLE,
        )
        for name in ("m1", "m2", "m3")
    )
    return ClusterStatus(managers=tuple(managers))


NODES = [node(name) for name in ("m1", "m2", "m3", "w1", "w2")]


@pytest.mark.parametrize(
    ("unreachable", "begun", "order"),
    [("", [], "w1 w2 m2 m3 m1"), ("m3", ["w2"], "m3 w2 w1 m2 m1"), ("", ["m1", "m3"], "m3 w1 w2 m2 m1")],
)
def test_hosts_in_trouble_come_first_and_the_leader_last(
    unreachable: str, begun: list[str], order: str
) -> None:
    assert [each.id for each in in_order(NODES, status(unreachable), begun)] == order.split()


def test_an_unreachable_manager_blocks_only_the_other_managers() -> None:
    blocked = {each.id: blocking_managers(each, NODES, status("m3")) for each in NODES}
    assert blocked == {"m1": ["m3"], "m2": ["m3"], "m3": [], "w1": [], "w2": []}
    assert blocking_managers(node("m1"), [*NODES, node("m4")], status()) == ["m4"], "nothing is known of it"


def test_a_node_is_back_when_it_is_ready_reachable_and_on_the_version() -> None:
    assert why_not_back(node("m2"), status(), "0.4.0") == ""
    assert why_not_back(node("m2", NodeState.DOWN), status(), "0.4.0") == "it is down"
    assert why_not_back(node("m2"), status("m2"), "0.4.0") == "its manager is unreachable"
    assert why_not_back(node("w1"), status(), "0.5.0") == "it runs 0.4.0, not 0.5.0"


@pytest.mark.parametrize(
    ("reached", "preferred"), [("10.0.0.2", "10.0.0.2"), ("127.0.0.1", ""), ("fd00::2", "")]
)
def test_the_address_that_ssh_reached_is_known_through_sudo(
    hosts: FakeHosts, reached: str, preferred: str
) -> None:
    hosts.set("h1", address=reached, nopasswd="")
    remote = inspect("admin@h1")
    assert preferred_address(remote, encrypt_networks=True) == preferred
    assert not preferred_address(remote, encrypt_networks=False)


@pytest.mark.parametrize(
    ("reached", "advertised", "notes"),
    [("10.0.0.2", "10.0.0.2", 1), ("10.0.0.2", "192.0.2.1", 0), ("192.0.2.1", "10.0.0.2", 0)],
)
def test_a_nat_is_pointed_out(reached: str, advertised: str, notes: int) -> None:
    remote = RemoteHost(parse_login("root@192.0.2.1"), ssh_address=reached)
    assert len(list(nat_notes(remote, DaemonInfo(advertise_address=advertised)))) == notes


@pytest.mark.parametrize(("client", "notes"), [("1.2.3.4", 1), ("10.0.0.9", 0)])
def test_behind_a_name_a_public_client_reveals_the_nat(client: str, notes: int) -> None:
    remote = RemoteHost(parse_login("h1"), ssh_address="10.0.0.2", ssh_client=client)
    assert len(list(nat_notes(remote, DaemonInfo(advertise_address="10.0.0.2")))) == notes


def test_ctrl_c_does_not_end_the_tunnel(hosts: FakeHosts) -> None:
    async def echoed() -> bytes:
        async with open_tunnel(parse_login("root@h1"), "manager") as path:
            reader, writer = await asyncio.open_unix_connection(path)
            with closing(writer):
                writer.write(b"still there\n")
                return await reader.readline()

    hosts.add_program("ssh", f"echo {READY.decode().strip()}; kill -INT $$; exec cat")
    assert asyncio.run(echoed()) == b"still there\n"
