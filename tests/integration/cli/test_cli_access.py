"""`--allow-from` and `--route-login` through the command, with a real control API and simulated agents."""

import json
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from covey.client.cluster import connect
from covey.client.host import Host
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Node, NodeDescription, NodeNetworking, NodeStatus
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from covey.wire.services import ControlService
from manager.store.draft import Draft
from tests.support.commands.cli_command import SHORT_MONITOR, covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix

OFFICE = "192.0.2.0/24"
CREATE = ("service", "create", "-d", "--name", "web", *SHORT_MONITOR)
UPDATE = ("service", "update", "-d")
STACK = """
services:
  web:
    image: {image}
    x-route: shop.test
    {limits}
    deploy: {{update_config: {{monitor: 50ms}}, rollback_config: {{monitor: 50ms}}, restart_policy: {{condition: none}}}}
{secrets}
"""


def set_cluster(cluster: FakeCluster, *, closed: bool = True) -> None:
    def change(draft: Draft) -> None:
        (present,) = draft.all(Cluster)
        draft.put(
            replace(present, feature_level=FEATURE_LEVEL, spec=replace(present.spec, closed_ingress=closed))
        )

    cluster.change(change)


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[FakeCluster]:
    (tmp_path / "users").write_text("ada:marked-password\n")
    with TemporaryDirectory(prefix=f"{prefix()}-access-") as folder, FakeCluster(Path(folder)) as made:
        set_cluster(made)
        yield made


def limits(cluster: FakeCluster, name: str = "web") -> tuple[list[str], str]:
    (found,) = json.loads(covey(cluster, "service", "inspect", name)[0])
    endpoint = found["revision"]["spec"]["endpoint"]
    return endpoint["allow_from"], endpoint["route_login"]


@pytest.mark.campaign
def test_limits_are_shown_and_end_only_by_their_flags(cluster: FakeCluster, tmp_path: Path) -> None:
    covey(cluster, "secret", "create", "staff", str(tmp_path / "users"))
    covey(cluster, *CREATE, "--route", "shop.test", "web")
    flags = (
        "--allow-from",
        f"{OFFICE},2001:DB8::7",
        "--allow-from",
        "198.51.100.7",
        "--route-login",
        "staff",
    )
    assert "service web" not in covey(cluster, *UPDATE, *flags, "web")[1]
    assert limits(cluster) == ([OFFICE, "2001:db8::7/128", "198.51.100.7/32"], "staff")
    assert "ask for the login staff" in covey(cluster, "service", "why", "web")[0]
    assert OFFICE in covey(cluster, "service", "inspect", "--pretty", "web")[0]
    assert "allow-from" in covey(cluster, "service", "history", "web")[0]
    covey(cluster, *UPDATE, "--allow-from", "192.0.0.0/16", "web")
    for plan in (("--plan",), ("-d",)):
        said = covey(cluster, "service", "rollback", *plan, "--to", "1", "web", code=1)[1]
        assert "`covey service update --allow-from any --route-login none web`" in said
    covey(cluster, *UPDATE, "--allow-from", "any", "--route-login", "none", "web")
    assert limits(cluster) == ([], "")
    set_cluster(cluster, closed=False)
    assert "the ingress network is open" in covey(cluster, *UPDATE, "--allow-from", OFFICE, "web")[1]


def test_the_secret_of_a_login_stays_usable_and_is_never_quoted(cluster: FakeCluster, tmp_path: Path) -> None:
    users, bad = str(tmp_path / "users"), str(tmp_path / "bad")
    Path(bad).write_text("ada:fine\nmarked-password\n")
    create = (*CREATE, "--route", "shop.test", "--route-login")
    covey(cluster, "secret", "create", "staff", bad)
    said = covey(cluster, *create, "staff", "web", code=1)[1]
    said += covey(cluster, *create, "ada:marked-password", "web", code=2)[1]
    assert "there is no secret 'nosuch'" in covey(cluster, *create, "nosuch", "web", code=1)[1]
    covey(cluster, "secret", "update", "staff", users)
    covey(cluster, *create, "staff", "web")
    said += covey(cluster, "secret", "update", "staff", bad, code=1)[1]
    assert (said.count("line 2 lacks a user or a password"), "marked" in said) == (2, False)
    assert "is the login of web" in covey(cluster, "secret", "rm", "staff", code=1)[1]
    Path(users).write_text("bob:other")
    assert "routes of web take only the new passwords" in "".join(
        covey(cluster, "secret", "update", "staff", users)
    )
    covey(cluster, *UPDATE, "--route-login", "none", "web")
    covey(cluster, "secret", "rm", "staff")
    assert "there is no secret 'staff'" in covey(cluster, "service", "rollback", "-d", "web", code=1)[1]


def test_neither_a_deploy_nor_its_automatic_rollback_opens_anything_unasked(
    cluster: FakeCluster, tmp_path: Path
) -> None:
    file = tmp_path / "stack.yml"

    def deploy(*words: str, image: str = "web", limited: bool = False, code: int = 0) -> str:
        own = f"x-allow-from: [{OFFICE}]\n    x-route-login: staff" * limited
        file.write_text(
            STACK.format(image=image, limits=own, secrets="secrets: {staff: {file: users}}" * limited)
        )
        return "".join(covey(cluster, "stack", *words, "-c", str(file), "shop", code=code))

    deploy("deploy")
    said = deploy("deploy", "--rollback-on-failure", image="broken", limited=True, code=1)
    assert "shop_web keeps its newer access restrictions" in said
    assert limits(cluster, "shop_web") == ([OFFICE], "shop_staff")
    assert listed(cluster, "service", "ls")[0]["spec"]["task"]["container"]["image"] == "web:latest"
    assert "No changes" in deploy("deploy", limited=True)
    for words in (("diff",), ("deploy", "--plan"), ("deploy",)):
        assert "`x-allow-from: any`, `x-route-login: none`" in deploy(*words, code=1)
    file.write_text(
        STACK.format(image="web", limits="x-allow-from: any\n    x-route-login: none", secrets="")
    )
    assert OFFICE in covey(cluster, "stack", "diff", "-c", str(file), "shop")[0]
    covey(cluster, "stack", "deploy", "-c", str(file), "shop")
    assert limits(cluster, "shop_web") == ([], "")


def test_a_client_that_sends_no_level_opens_nothing(cluster: FakeCluster) -> None:
    create = (*CREATE, "--publish", "8080:80", "--allow-from", OFFICE, "web")

    async def update_as_before() -> None:
        async with connect(Host(cluster.root / "covey.sock")) as client:
            found = await client.get_service("web")
            spec: ServiceSpec = found.revision.spec
            sent = replace(spec, labels={"a": "b"}, endpoint=replace(spec.endpoint, allow_from=()))
            request = pb.UpdateServiceRequest(
                service_id=found.service.id,
                version=found.service.meta.version,
                spec=to_message(sent, specs_pb2.ServiceSpec),
            )
            await client.channel.call(ControlService.update_service, request)

    covey(cluster, *(each for each in create if each != "-d"))
    cluster.start(update_as_before()).result(30)
    assert (limits(cluster), listed(cluster, "service", "ls")[0]["spec"]["labels"]) == (
        ([OFFICE], ""),
        {"a": "b"},
    )


def test_a_stricter_limit_names_the_nodes_that_cannot_be_told(cluster: FakeCluster) -> None:
    away = Node(
        id="away",
        description=NodeDescription(hostname="w9", feature_level=FEATURE_LEVEL),
        status=NodeStatus(NodeState.DOWN),
    )
    cluster.change(lambda draft: draft.put(away))
    said = "admit the same clients as before, if they still run: w9"
    assert said not in covey(cluster, *CREATE, "--route", "shop.test", "--allow-from", OFFICE, "web")[1]
    for subnets, is_stricter in (("192.0.2.7", True), ("192.0.2.7", False), ("any", False), (OFFICE, True)):
        assert (said in covey(cluster, *UPDATE, "--allow-from", subnets, "web")[1]) is is_stricter


def test_a_limit_that_is_only_a_label_of_containers_is_refused(cluster: FakeCluster) -> None:
    label = f"covey.allow-from={OFFICE}"
    said = covey(cluster, *CREATE, "--publish", "8080:80", "--container-label", label, "web", code=1)[1]
    assert "no effect on containers; use --allow-from" in said
    said = covey(cluster, "run", "-d", "-p", "8081:80", "--label", label, "web", code=125)[1]
    assert "use `covey run --allow-from`" in said


def test_a_one_off_task_like_a_service_has_its_list_for_the_ports_that_it_publishes(
    cluster: FakeCluster,
) -> None:
    covey(cluster, *CREATE, "--publish", "8080:80", "--allow-from", OFFICE, "web")
    for name, flags, wanted in (
        ("quiet", (), []),
        ("same", ("-p", "8081:80"), [OFFICE]),
        ("open", ("-p", "8082:80", "--allow-from", "any"), []),
    ):
        # The simulated agents cannot start it, but it stays.
        covey(cluster, "run", "-d", "--name", name, "--like", "web", *flags, code=125)
        assert limits(cluster, name) == (wanted, "")


def test_each_command_says_that_a_path_leaves_a_limit(cluster: FakeCluster) -> None:
    def warns(*words: str) -> bool:
        return "from web; there, this removes its allow list" in covey(cluster, *words)[1]

    create = (
        "service",
        "create",
        "-d",
        "--name",
        "api",
        *SHORT_MONITOR,
        "--route",
        "b.test",
        "--route",
        "a.test/api",
    )
    covey(
        cluster,
        *CREATE,
        *(f"--route={each}" for each in ("a.test", "b.test/admin", "c.test")),
        "--allow-from",
        OFFICE,
        "web",
    )
    assert warns(*create, "web")
    assert not warns(*UPDATE, "--route-rm", "a.test/api", "api")
    assert warns("service", "rollback", "--plan", "api")
    assert warns("service", "rollback", "-d", "api")
    assert not warns(*UPDATE, "--route-rm", "c.test", "web")
    assert warns(*UPDATE, "--route-add", "c.test", "api")
    assert warns("service", "rm", "web")


def test_a_revocation_fails_while_a_node_may_take_the_old_password(
    cluster: FakeCluster, tmp_path: Path
) -> None:
    users, file = tmp_path / "users", tmp_path / "stack.yml"
    file.write_text(
        STACK.format(image="web", limits="x-route-login: staff", secrets="secrets: {staff: {file: users}}")
    )
    deploy, update = (
        ("stack", "deploy", "-d", "-c", str(file), "shop"),
        ("secret", "update", "shop_staff", str(users)),
    )
    covey(cluster, *deploy)
    covey(cluster, "secret", "create", "other", str(users))
    description = NodeDescription(
        hostname="w9", feature_level=FEATURE_LEVEL, networking=NodeNetworking(serves_routes=True)
    )
    cluster.change(
        lambda draft: draft.put(Node(id="away", description=description, status=NodeStatus(NodeState.DOWN)))
    )
    said = "may still accept the old passwords: w9"
    commands = (
        (deploy, 0),
        (update, 0),
        ((*update, "--revoke", "--plan"), 0),
        ((*update, "--revoke", "-d"), 1),
    )
    for number, (words, code) in enumerate(commands):
        users.write_text(f"ada:{number}")
        assert said in covey(cluster, *words, code=code)[1]
    assert said not in covey(cluster, "secret", "update", "--revoke", "other", str(users))[1]
    covey(cluster, *UPDATE, "--route-login", "other", "shop_web")
    assert said in covey(cluster, "secret", "update", "--revoke", "shop_staff", code=1)[1]


@pytest.mark.parametrize("keys", [(), ("web",)])
def test_down_removes_what_was_set_by_hand_only_on_request(
    cluster: FakeCluster, tmp_path: Path, keys: tuple[str, ...]
) -> None:
    (file := tmp_path / "compose.yaml").write_text(
        STACK.format(image="web", limits=f"x-allow-from: {OFFICE}", secrets="")
    )
    compose = ("compose", "-f", str(file), "-p", "shop")
    covey(cluster, *compose, "up", "-d")
    covey(cluster, *UPDATE, "--allow-from", "192.0.2.7", "shop_web")
    covey(cluster, *compose, "up", "-d")
    said = covey(cluster, *compose, "down", *keys, code=1)[1]
    assert "start shop_web without what was set by hand: its allow list" in said
    assert limits(cluster, "shop_web") == (["192.0.2.7/32"], "")
    if keys:
        assert "set by hand" in covey(cluster, *compose, "down", "--yes", *keys)[1]
    else:
        covey(cluster, *UPDATE, "--allow-from", OFFICE, "shop_web")
        assert "set by hand" not in covey(cluster, *compose, "down")[1]
    assert not listed(cluster, "service", "ls")


def test_an_external_network_is_as_internal_as_the_file_says(cluster: FakeCluster, tmp_path: Path) -> None:
    def deploy(name: str, code: int) -> str:
        (file := tmp_path / "stack.yml").write_text(
            "services: {a: {image: web, networks: [n]}}\n"
            f"networks: {{n: {{external: true, internal: true, name: {name}}}}}"
        )
        return covey(cluster, "stack", "deploy", "-d", "-c", str(file), "s", code=code)[1]

    covey(cluster, "network", "create", "plain")
    covey(cluster, "network", "create", "--internal", "inner")
    assert "network plain is external and not internal" in deploy("plain", 1)
    deploy("inner", 0)
