"""An allow list, a login, backups and a standby end only on request, whichever way a deploy or a rollback comes."""

import re
import shlex
from collections.abc import AsyncIterator
from random import Random
from typing import Any, NamedTuple

import pytest
from msgspec.structs import replace

from cli.spec.apply_options import update_spec
from covey.docker_json import service_spec
from covey.docker_json.parse.services import updated_service
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.backup_schedules import declines_backups, takes_default
from covey.model.objects import Cluster, Maintenance, Revision
from covey.model.placement.sidecars import with_owner
from covey.model.specs import ServiceSpec, StoredFileSpec
from covey.model.stacks import StackSpecs
from covey.model.updates.stable_revision import current_revision
from covey.parse.labelled_options import option_like
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from manager.control.files.changes import create_file
from manager.control.services.changes import create_service, get_service
from manager.control.services.route_rules import set_maintenance
from manager.orchestrator.automatic_rollback import restore
from manager.releases.automatic_rollback import roll_back_release
from manager.releases.stacks import services_of, stored_history
from manager.store.draft import Draft
from manager.store.lookup import history_of
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.stacks.stack_servers import CALLER, DATA, StackServers, file_of, specs_of

pytestmark = pytest.mark.anyio
EXPOSED = ("ports: ['8080:81']", "x-route: a.test", DATA)
ADDING = ("route-deny", "route-rate-limit")


class Setting(NamedTuple):
    name: str
    first: str
    second: str
    third: str
    off: str

    def key(self, text: str) -> str:
        return f"x-{self.name}: '{text}'"

    def label(self, text: str) -> dict[str, str]:
        return {f"covey.{self.name}": text}

    def after(self, text: str) -> str:
        """What a service has once the files change to `text`, if a flag had set `second`."""
        return f"{self.second},{text}" if self.name in ADDING else text

    def is_in(self, spec: ServiceSpec, text: str) -> bool:
        option = option_like(self.name)
        assert option is not None
        return option.put(spec, option.parse(text)) == replace(spec, no_backup=False)


LIST = Setting("allow-from", "192.0.2.7", "192.0.2.0/24", "198.51.100.0/24", "any")
BACKUP = Setting("backup", "@daily keep-last=1", "@hourly keep-last=9", "@weekly keep-last=2", "none")
each_setting = pytest.mark.parametrize(
    "setting",
    [
        LIST,
        Setting("route-login", "staff", "guests", "admins", "none"),
        Setting("route-deny", "192.0.2.7", "/a=192.0.2.0/24", "198.51.100.0/24,::1", "none"),
        Setting("route-rate-limit", "5/s", "/login=9/m", "7/s,/a=1/h", "none"),
        BACKUP,
        Setting("standby", "5s", "9s", "1m", "off"),
    ],
    ids=lambda each: each.name,
)


def files(*keys: str) -> StackSpecs:
    return specs_of(file_of(*EXPOSED, *keys))


class Shop(StackServers):
    @property
    def spec(self) -> ServiceSpec:
        return current_revision(self.store, self.web).spec

    async def _send(self, spec: ServiceSpec, wording: str = "") -> str:
        request = pb.UpdateServiceRequest(
            service_id=self.web.id,
            version=self.web.meta.version,
            spec=to_message(spec, specs_pb2.ServiceSpec),
            feature_level=FEATURE_LEVEL,
            docker_wording=wording,
        )
        return "\n".join((await self.services._update_service(request, CALLER)).warnings)

    async def flag(self, name: str, text: str) -> None:
        first = [f"--{name}", "none"] if name in ADDING else []
        await self._update([*first, f"--{name}", text])

    async def _update(self, words: list[str]) -> None:
        given = dict[str, Any]()
        for flag, text in zip(words[::2], words[1::2], strict=True):
            name, option = flag[2:].replace("-", "_"), option_like(flag[2:])
            if option is not None and option.name in ADDING:
                given.setdefault(f"{name}_add", []).extend(option.parse(text) or ["none"])
            else:
                given[name] = text
        await self._send(update_spec(self.spec, given))

    async def follow(self, advice: object) -> None:
        """Run the command that a message names."""
        words = shlex.split(re.findall(r"`covey service update (.*?) shop_web`", str(advice))[0])
        await self._update(words)

    async def docker_deploy(self, labels: dict[str, str]) -> str:
        sent = replace(service_spec(self.spec), Labels=files().services[0].labels | labels)
        networks = {each.target: each.target for each in self.spec.task.networks}
        return await self._send(updated_service(self.spec, sent, networks), wording="{}")

    async def roll_back_service(self, to: int = 0) -> None:
        request = pb.RollBackServiceRequest(
            service_id=self.web.id, version=self.web.meta.version, revision=to
        )
        await self.services._roll_back_service(request, CALLER)

    async def roll_back_by(self, door: str) -> None:
        """Return to the first revision."""

        def update_fails(draft: Draft) -> None:
            restore(
                draft, get_service(draft, self.web.id), history_of(draft, self.web.id)[1], Random(3), 1, ""
            )

        def release_fails(draft: Draft) -> None:
            roll_back_release(draft, stored_history(draft, "shop")[-1], "failed", Random(3), 1)

        if door == "service":
            await self.roll_back_service(1)
        elif door == "stack":
            await self.roll_back()
        else:
            await self.store.update(update_fails if door == "failed update" else release_fails)

    async def forget_statements(self) -> None:
        """Leave what release 0.8.0 has stored."""

        def forget(draft: Draft) -> None:
            for each in list(draft.all(Revision)):
                draft.put(replace(each, deployed_protections=None))

        await self.store.update(forget)


@pytest.fixture
async def shop() -> AsyncIterator[Shop]:
    store, rng = await Store.start(FakeLog()), Random(4)
    await store.update(lambda draft: draft.put(Cluster(id="c", feature_level=FEATURE_LEVEL)))
    await store.update(
        lambda draft: [
            create_file(draft, StoredFileSpec(name=name), b"ada:x", rng, 1)
            for name in ("staff", "guests", "admins")
        ]
    )
    yield Shop(store)
    await store.close()


@each_setting
@pytest.mark.parametrize("in_files", ["nothing", "first", "off"])
async def test_what_was_set_by_hand_stays_until_the_files_change_it(
    shop: Shop, setting: Setting, in_files: str
) -> None:
    keys = () if in_files == "nothing" else (setting.key(getattr(setting, in_files)),)
    await shop.deploy(files(*keys))
    await shop.flag(setting.name, setting.second)
    revision_id = shop.web.revision_id
    assert "as set by hand" in "".join(await shop.deploy(files(*keys), plan=True))
    await shop.deploy(files(*keys))
    assert shop.web.revision_id == revision_id
    await shop.deploy(files(*keys, "user: nobody"))
    assert setting.is_in(shop.spec, setting.second)
    await shop.deploy(files(setting.key(setting.third)))
    assert setting.is_in(shop.spec, setting.after(setting.third))


@each_setting
@pytest.mark.parametrize("by_label", [False, True])
async def test_the_files_end_it_only_in_words(shop: Shop, setting: Setting, by_label: bool) -> None:
    await shop.deploy(files(setting.key(setting.first)))
    for plan in (True, False):
        with pytest.raises(FailedPrecondition, match="which the files no longer have") as refused:
            await shop.deploy(files("user: nobody"), plan=plan)
    assert setting.is_in(shop.spec, setting.first)
    words = re.findall("`(.*?)`", str(refused.value))[-1]
    await shop.deploy(files(f"deploy: {{labels: {setting.label(setting.off)}}}" if by_label else words))
    assert setting.is_in(shop.spec, setting.off)
    await shop.deploy(files())


@each_setting
async def test_words_end_what_was_set_by_hand_and_the_files_restore_what_was_ended_by_hand(
    shop: Shop, setting: Setting
) -> None:
    await shop.deploy(files())
    await shop.flag(setting.name, setting.first)
    await shop.deploy(files(setting.key(setting.off)))
    assert setting.is_in(shop.spec, setting.off)
    await shop.deploy(files(setting.key(setting.first)))
    await shop.flag(setting.name, setting.off)
    await shop.deploy(files(setting.key(setting.first)))
    assert setting.is_in(shop.spec, setting.first)


@each_setting
@pytest.mark.parametrize("has_key", [False, True])
async def test_what_was_set_by_hand_before_the_upgrade_stays(
    shop: Shop, setting: Setting, has_key: bool
) -> None:
    keys = (setting.key(setting.first),) if has_key else ()
    await shop.deploy(files(*keys))
    await shop.flag(setting.name, setting.second)
    await shop.forget_statements()
    for user in ("ada", "bob"):
        await shop.deploy(files(*keys, f"user: {user}"))
        assert setting.is_in(shop.spec, setting.second)
    await shop.forget_statements()
    await shop.deploy(files(setting.key(setting.third)))
    assert setting.is_in(shop.spec, setting.after(setting.third))


async def test_a_list_covers_ports_and_routes_that_the_files_change(shop: Shop) -> None:
    await shop.deploy(files())
    await shop.flag("allow-from", LIST.first)
    await shop.deploy(specs_of(file_of("ports: ['9090:81']", "x-route: b.test")))
    assert LIST.is_in(shop.spec, LIST.first)


@each_setting
async def test_a_service_that_is_renamed_does_not_leave_it_behind(shop: Shop, setting: Setting) -> None:
    async def rename(*keys: str) -> None:
        spec = replace(files(*keys).services[0], name="shop_site")
        request = pb.DeployStackRequest(
            name="shop",
            feature_level=FEATURE_LEVEL,
            services=[to_message(spec, specs_pb2.ServiceSpec)],
            resolve_images=pb.RESOLVE_IMAGES_NEVER,
            prune=True,
        )
        await shop.stacks._deploy_stack(request, CALLER)

    await shop.deploy(files())
    await shop.flag(setting.name, setting.first)
    with pytest.raises(
        FailedPrecondition, match=f"shop_site: it would take .* from shop_web.*x-{setting.name}"
    ):
        await rename()
    await rename(setting.key(setting.first))


async def test_a_volume_does_not_lose_its_backups_to_a_prune_that_follows_later(shop: Shop) -> None:
    await shop.deploy(specs_of(file_of(DATA, BACKUP.key(BACKUP.first))))
    spec = replace(specs_of(file_of(DATA)).services[0], name="shop_site")
    request = pb.DeployStackRequest(
        name="shop",
        feature_level=FEATURE_LEVEL,
        services=[to_message(spec, specs_pb2.ServiceSpec)],
        resolve_images=pb.RESOLVE_IMAGES_NEVER,
        rolls_back=True,
        prunes_later=["shop_web"],
    )
    with pytest.raises(FailedPrecondition, match="it would take volume shop_data from shop_web"):
        await shop.stacks._deploy_stack(request, CALLER)


async def test_backups_keep_their_dump_which_the_files_may_exchange(shop: Shop) -> None:
    await shop.deploy(files())
    await shop.flag("backup", BACKUP.first)
    await shop.flag("backup-command", "dump")
    await shop.deploy(files("user: nobody"))
    assert shop.spec.backup_command == "dump"
    await shop.deploy(files("x-backup-database: sqlite:/data/db"))
    assert (shop.spec.backup_command, shop.spec.backup_database) == ("", "sqlite:/data/db")
    await shop.roll_back()
    assert (shop.spec.backup_command, shop.spec.backup_database) == ("dump", "")


async def test_files_that_cannot_have_what_stays_are_refused_with_a_remedy(shop: Shop) -> None:
    await shop.deploy(files())
    await shop.flag("backup", BACKUP.first)
    with pytest.raises(FailedPrecondition, match="has nothing to save") as refused:
        await shop.deploy(specs_of(file_of()))
    await shop.follow(refused.value)
    await shop.deploy(specs_of(file_of()))


@each_setting
async def test_dockers_api_ends_it_only_in_words(shop: Shop, setting: Setting) -> None:
    await shop.deploy(files(setting.key(setting.first)))
    await shop.docker_deploy({})  # its client has dropped the key
    assert setting.is_in(shop.spec, setting.first)
    await shop.docker_deploy(setting.label(setting.second))
    with pytest.raises(FailedPrecondition, match=f"with the service label covey.{setting.name}="):
        await shop.docker_deploy({})
    await shop.docker_deploy(setting.label(setting.off))
    assert setting.is_in(shop.spec, setting.off)
    await shop.docker_deploy({})


@each_setting
async def test_dockers_deploy_of_the_same_label_keeps_what_a_flag_has_set(
    shop: Shop, setting: Setting
) -> None:
    await shop.deploy(files())
    await shop.forget_statements()
    await shop.store.update(lambda draft: draft.put(replace(shop.web, last_deploy=None)))
    await shop.docker_deploy(setting.label(setting.first))
    await shop.flag(setting.name, setting.second)
    for _ in range(2):
        said = await shop.docker_deploy(setting.label(setting.first))
        assert setting.is_in(shop.spec, setting.second)
    await shop.follow(said)
    assert setting.is_in(shop.spec, setting.first)
    for text in (setting.third, setting.first):
        await shop.docker_deploy(setting.label(text))
        assert setting.is_in(shop.spec, text)


each_rollback = pytest.mark.parametrize("door", ["service", "stack", "failed update", "failed release"])


@each_setting
@each_rollback
@pytest.mark.parametrize("has_key", [False, True])
async def test_rollbacks_keep_what_was_set_by_hand(
    shop: Shop, setting: Setting, door: str, has_key: bool
) -> None:
    keys = (setting.key(setting.first),) if has_key else ()
    await shop.deploy(files(*keys))
    await shop.deploy(files(*keys, "user: nobody"))
    await shop.flag(setting.name, setting.second)
    await shop.roll_back_by(door)
    assert (shop.spec.task.container.user, setting.is_in(shop.spec, setting.second)) == ("", True)
    await shop.deploy(files(*keys))
    assert setting.is_in(shop.spec, setting.second)


@each_setting
@each_rollback
async def test_rollbacks_keep_what_the_files_have_added(shop: Shop, setting: Setting, door: str) -> None:
    await shop.deploy(files())
    await shop.deploy(files(setting.key(setting.first), "user: nobody"))
    await shop.roll_back_by(door)
    assert (shop.spec.task.container.user, setting.is_in(shop.spec, setting.first)) == ("", True)


@each_rollback
@pytest.mark.parametrize("text", [LIST.second, LIST.off])
async def test_what_a_rollback_has_restored_gives_way_to_the_files_again(
    shop: Shop, door: str, text: str
) -> None:
    await shop.deploy(files(LIST.key(LIST.first)))
    await shop.deploy(files(LIST.key(text), "user: nobody"))
    await shop.roll_back_by(door)
    assert LIST.is_in(shop.spec, LIST.first)
    await shop.deploy(files(LIST.key(text), "user: nobody"))
    assert LIST.is_in(shop.spec, text)


@each_setting
async def test_a_rollback_that_would_change_nothing_names_the_flag(shop: Shop, setting: Setting) -> None:
    await shop.deploy(files(setting.key(setting.first)))
    await shop.flag(setting.name, setting.second)
    with pytest.raises(FailedPrecondition, match="which a rollback keeps") as refused:
        await shop.roll_back_service()
    await shop.follow(refused.value)
    assert setting.is_in(shop.spec, setting.first)


async def test_backups_leave_with_the_volume_that_they_came_with_unless_they_were_set_by_hand(
    shop: Shop,
) -> None:
    await shop.deploy(specs_of(file_of()))
    await shop.deploy(files(BACKUP.key(BACKUP.first), "x-standby: 5s"))
    await shop.roll_back_by("failed update")
    assert (shop.spec.backup, shop.spec.standby_ns) == (None, 0)
    await shop.deploy(files())
    await shop.flag("backup", BACKUP.first)
    with pytest.raises(FailedPrecondition, match="which revision 1 cannot have") as refused:
        await shop.roll_back_service(1)
    await shop.follow(refused.value)
    await shop.roll_back_service(1)


SITE, STAFF, PORT = "x-route: a.test", "x-route-login: staff", "ports: ['8080:80']"


def only(*keys: str) -> StackSpecs:
    return specs_of(file_of(*keys))


async def test_a_deploy_opens_a_port_past_a_login_only_in_words(shop: Shop) -> None:
    with pytest.raises(FailedPrecondition, match="container port 80 without the login staff"):
        await shop.deploy(only(SITE, PORT, STAFF))
    await shop.deploy(only(SITE, PORT))
    opened = shop.spec.endpoint.ports
    await shop._send(replace(shop.spec, endpoint=replace(shop.spec.endpoint, route_login="staff", ports=())))
    with pytest.raises(FailedPrecondition, match=r"without the login staff.*`x-allow-from: any`"):
        await shop.deploy(only(SITE, PORT))
    with pytest.raises(FailedPrecondition, match=r"without the login staff.*covey.allow-from=any"):
        await shop._send(replace(shop.spec, endpoint=replace(shop.spec.endpoint, ports=opened)), wording="{}")
    await shop.deploy(only(SITE, PORT, "x-allow-from: any"))
    await shop.deploy(only(SITE, PORT, "user: nobody"))
    assert (shop.spec.endpoint.ports, shop.spec.endpoint.route_login) == (opened, "staff")


@pytest.mark.parametrize(
    "keys",
    [
        ("ports: ['2222:22']",),
        ("ports: ['8080:80/udp']",),
        ("ports: ['127.0.0.1:8080:80']",),
        (PORT, LIST.key(LIST.first)),
    ],
)
async def test_ports_that_lead_past_no_login_pass(shop: Shop, keys: tuple[str, ...]) -> None:
    await shop.deploy(only(SITE, STAFF, *keys))
    assert shop.spec.endpoint.ports


@each_rollback
@pytest.mark.parametrize(
    ("earlier", "left"),
    [
        ((PORT,), []),
        ((PORT, SITE), []),
        (("ports: ['8080:3000']",), []),
        (("ports: ['8080:80', '2222:22']",), [2222]),
        (("ports: [{target: 80, published: 8080, mode: host}]",), []),
        ((PORT, SITE, "x-allow-from: any"), [8080]),
    ],
)
async def test_a_rollback_opens_no_port_past_a_login(
    shop: Shop, door: str, earlier: tuple[str, ...], left: list[int]
) -> None:
    await shop.deploy(only(*earlier))
    first = current_revision(shop.store, shop.web)
    await shop.deploy(only(SITE, STAFF, "user: nobody"))
    await shop.roll_back_by(door)
    endpoint = shop.spec.endpoint
    assert (shop.spec.task.container.user, endpoint.route_login) == ("", "staff")
    assert [each.published_port for each in endpoint.ports] == left
    assert [each.host for each in endpoint.routes] == ["a.test"]
    if "mode: host" in earlier[0]:  # tasks that still run have the port
        assert current_revision(shop.store, shop.web).restart_generation != first.restart_generation


async def join_vpn(shop: Shop) -> None:
    vpn = replace(shop.spec, name="vpn", labels={})
    await shop.store.update(lambda draft: create_service(draft, vpn, Random(5)))
    await shop._send(with_owner(replace(shop.spec, task=replace(shop.spec.task, networks=())), "vpn"))


async def test_a_deploy_does_not_take_a_service_from_an_owner_that_was_set_by_hand(shop: Shop) -> None:
    await shop.deploy(only())
    await join_vpn(shop)
    with pytest.raises(FailedPrecondition, match="would leave the network of vpn") as refused:
        await shop.deploy(only())
    await shop.follow(refused.value)
    await shop.deploy(only())
    assert shop.spec.task.networks


@pytest.mark.parametrize("door", ["service", "failed update"])
async def test_a_rollback_keeps_an_owner_that_was_set_by_hand(shop: Shop, door: str) -> None:
    await shop.deploy(only())
    await shop.deploy(only("user: nobody"))
    await join_vpn(shop)
    await shop.roll_back_by(door)
    assert (shop.spec.task.network_of, shop.spec.task.container.user) == ("vpn", "")
    with pytest.raises(FailedPrecondition, match="would leave the network of vpn"):
        await shop.deploy(only())


@each_rollback
@pytest.mark.parametrize("is_vpn", [True, False])
async def test_a_rollback_keeps_an_owner_of_the_files_if_it_may_be_a_vpn(
    shop: Shop, door: str, is_vpn: bool
) -> None:
    vpn = f"\n  vpn: {{image: vpn, dns: 10.0.0.1, cap_add: [{'NET_ADMIN' * is_vpn}]}}"
    await shop.deploy(only(vpn))
    await shop.deploy(only("user: nobody", "network_mode: service:vpn", vpn))
    await shop.roll_back_by(door)
    assert (shop.spec.task.network_of, shop.spec.task.container.user) == ("shop_vpn" * is_vpn, "")


async def test_backup_none_stays_until_somebody_says_otherwise(shop: Shop) -> None:
    await shop.deploy(files())
    await shop.flag("backup", "none")
    await shop.deploy(files("user: nobody"))
    await shop.docker_deploy({})
    assert declines_backups(shop.spec)
    await shop.deploy(files("x-backup: default"))
    await shop.deploy(files())
    assert takes_default(shop.spec)
    await shop.deploy(files("x-backup: none"))
    assert declines_backups(shop.spec)
    await shop.deploy(files())
    assert takes_default(shop.spec)
    await shop.docker_deploy(BACKUP.label("None"))
    assert declines_backups(shop.spec)
    await shop.flag("backup", "default")
    assert takes_default(shop.spec)


async def test_the_files_give_up_a_schedule_for_the_default(shop: Shop) -> None:
    await shop.deploy(files(BACKUP.key(BACKUP.first)))
    with pytest.raises(FailedPrecondition, match="`x-backup: default` or `x-backup: none`"):
        await shop.deploy(files())
    await shop.deploy(files("x-backup: default"))
    assert takes_default(shop.spec)


@pytest.mark.parametrize("door", ["service", "stack"])
async def test_a_rollback_does_not_end_the_default_backups(shop: Shop, door: str) -> None:
    await shop.deploy(files("x-backup: none"))
    await shop.deploy(files("user: nobody"))
    await shop.roll_back_by(door)
    assert (shop.spec.task.container.user, takes_default(shop.spec)) == ("", True)


@pytest.mark.parametrize("by_docker", [False, True])
@pytest.mark.parametrize(
    ("name", "first", "by_hand", "steps"),
    [
        (
            "route-deny",
            "10.0.0.1",
            "10.0.0.2",
            {
                "10.0.0.1,10.0.0.3": "10.0.0.1,10.0.0.2,10.0.0.3",
                "10.0.0.3": "10.0.0.2,10.0.0.3",
                "none": "none",
            },
        ),
        (
            "route-deny",
            "10.0.0.1",
            "10.0.0.2",
            {"10.0.0.1,10.0.0.2": "10.0.0.1,10.0.0.2", "10.0.0.1": "10.0.0.1"},
        ),
        (
            "route-rate-limit",
            "5/s,/a=1/m",
            "/a=2/m",
            {"6/s,/a=1/m": "/a=2/m,6/s", "6/s": "/a=2/m,6/s", "6/s,/a=3/m": "6/s,/a=3/m"},
        ),
    ],
)
async def test_files_change_only_their_own_entries(
    shop: Shop, by_docker: bool, name: str, first: str, by_hand: str, steps: dict[str, str]
) -> None:
    setting = Setting(name, first, by_hand, "", "none")

    async def deploy(text: str) -> None:
        await (
            shop.docker_deploy(setting.label(text)) if by_docker else shop.deploy(files(setting.key(text)))
        )

    await shop.deploy(files())
    await shop.store.update(lambda draft: draft.put(replace(shop.web, last_deploy=None)))
    await deploy(first)
    await shop._update([f"--{name}", by_hand])
    for text, result in steps.items():
        for _ in range(2):
            await deploy(text)
            assert setting.is_in(shop.spec, result), text
            await shop._update(["--hostname", "other"])
            assert setting.is_in(shop.spec, result), text


async def test_a_deploy_does_not_open_a_site_in_maintenance_and_a_removal_says_that_it_ends(
    shop: Shop,
) -> None:
    async def deploy(**routes: str) -> None:
        specs = (
            replace(specs_of(file_of(f"x-route: {route}")).services[0], name=f"shop_{name}")
            for name, route in routes.items()
        )
        request = pb.DeployStackRequest(
            name="shop",
            feature_level=FEATURE_LEVEL,
            networks=[to_message(each, specs_pb2.NetworkSpec) for each in files().networks],
            services=[to_message(each, specs_pb2.ServiceSpec) for each in specs],
            resolve_images=pb.RESOLVE_IMAGES_NEVER,
            prune=True,
        )
        await shop.stacks._deploy_stack(request, CALLER)

    async def close(name: str) -> str:
        service = services_of(shop.store, "shop")[name]
        await shop.store.update(lambda draft: set_maintenance(draft, service, Maintenance(), 1))
        return service.id

    await deploy(web="a.test")
    await close("shop_web")
    for routes in ({"app": "a.test"}, {"web": "a.test", "app": "a.test/api"}):
        with pytest.raises(FailedPrecondition, match=r"shop_app: it would take .*maintenance off shop_web`"):
            await deploy(**routes)
    await deploy(web="a.test", app="b.test")
    request = pb.RemoveServiceRequest(service_id=await close("shop_app"))
    await deploy(app="a.test")
    (said,) = (await shop.services._remove_service(request, CALLER)).warnings
    assert said.startswith("the maintenance of shop_app ends")
