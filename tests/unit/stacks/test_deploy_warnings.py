"""A deploy says what `service update` and a rollback say, and says a harmless matter once."""

import ast
import inspect
from collections.abc import AsyncIterator

import pytest
from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster
from covey.model.stacks import StackSpecs
from manager.control.services import change_warnings, service_server, spec_checker
from manager.control.stacks import deploy, rollback
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.stacks.stack_servers import DATA, StackServers, file_of, specs_of

pytestmark = pytest.mark.anyio


@pytest.fixture
async def manager() -> AsyncIterator[StackServers]:
    store = await Store.start(FakeLog())
    await store.update(lambda draft: draft.put(Cluster(id="c", feature_level=FEATURE_LEVEL)))
    yield StackServers(store)
    await store.close()


@pytest.mark.parametrize(
    ("before", "after", "said"),
    [
        ([DATA, "x-standby: none"], [DATA, "x-standby: 5s"], "runs without one until"),
        (
            [DATA, "x-backup: none"],
            [DATA, "x-backup: '@daily keep-last=1'"],
            "until the cluster has a destination",
        ),
        ([DATA], [DATA, "deploy: {update_config: {order: start-first}}"], "at the same time"),
    ],
)
async def test_a_deploy_an_update_and_a_rollback_say_the_same(
    manager: StackServers, before: list[str], after: list[str], said: str
) -> None:
    old, new = specs_of(file_of(*before)), specs_of(file_of(*after))
    await manager.deploy(old)
    by_update = await manager.update(new)
    assert any(said in each for each in by_update)
    await manager.update(old)
    assert await manager.deploy(new, plan=True) == by_update
    assert await manager.deploy(new) == by_update
    await manager.deploy(old)
    assert await manager.roll_back() == by_update


@pytest.mark.parametrize(
    "keys",
    [
        [DATA, "x-backup: '@daily'"],
        ["volumes: [data:/data, /srv:/files]", "x-standby: 5s"],
    ],
)
async def test_what_a_spec_shows_by_itself_is_said_once_by_the_reader(
    manager: StackServers, keys: list[str]
) -> None:
    plain, specs = specs_of(file_of(DATA)), specs_of(loaded := file_of(*keys))
    await manager.deploy(plain)
    by_deploy = await manager.deploy(specs)
    await manager.update(plain)
    only_by_update = [each for each in await manager.update(specs) if each not in by_deploy]
    assert len(only_by_update) == len(loaded.warnings) == 1


def test_no_request_collects_the_warnings_of_specs_by_itself() -> None:
    """A new one that is added to a request, and not to `change_warnings`, would be missing from the others."""
    of_other_things = {
        "login_renewal_warnings",
        "clash_warnings",
        "kept_replicas_warnings",
        "removal_warnings",
        "returning_image_warnings",
    }
    allowed = {
        deploy: {"anonymous_warnings", "dependency_warnings", "known_warnings", "store_known_warnings"},
        service_server: {"route_warnings"},  # of a removal
        spec_checker: set[str](),
        rollback: set[str](),
    }
    shared = {change_warnings.change_warnings.__name__, change_warnings.rollback_warnings.__name__}
    for module, own in allowed.items():
        imports = (
            each for each in ast.parse(inspect.getsource(module)).body if isinstance(each, ast.ImportFrom)
        )
        names = {name.name for each in imports for name in each.names if name.name.endswith("_warnings")}
        assert names & shared, module.__name__
        assert names - shared - of_other_things == own, module.__name__


async def test_a_harmless_matter_is_news_when_it_begins_or_changes(manager: StackServers) -> None:
    def with_network(settings: str) -> StackSpecs:
        return specs_of(file_of(rest=f"networks:\n  default: {{{settings}}}"))

    plain, other = with_network(""), with_network("ipam: {config: [{subnet: 10.9.0.0/24}]}")
    await manager.deploy(plain)
    (warning,) = await manager.deploy(other)
    version = manager.web.meta.version
    assert await manager.deploy(other) == []
    assert manager.web.meta.version == version, "the same warnings write nothing"
    assert await manager.deploy(other, plan=True) == [warning]
    assert await manager.deploy(plain) == []
    assert await manager.deploy(other) == [warning]
    for _ in range(2):
        assert "driver_opts cannot be" in "".join(
            await manager.deploy(with_network("driver_opts: {mtu: 1300}"))
        )


async def test_the_digests_of_the_files_stay_until_the_next_deploy(manager: StackServers) -> None:
    specs = specs_of(file_of(DATA))
    await manager.deploy(replace(specs, known_warnings=("b", "a" * 99)))
    await manager.deploy(specs, plan=True)
    await manager.update(specs_of(file_of(DATA, "user: nobody")))
    assert manager.web.known_warnings == ("a" * 10, "b")
    await manager.deploy(specs)
    assert not manager.web.known_warnings


def test_a_mount_that_holds_no_data_needs_no_backup_or_standby() -> None:
    keys = (
        "volumes: [data:/data, /etc/localtime:/etc/localtime]",
        "x-standby: 5s",
        "x-backup: '@daily keep-last=1'",
    )
    specs_of(loaded := file_of(*keys))
    assert not loaded.warnings


async def test_that_a_database_is_stopped_first_is_said_once(manager: StackServers) -> None:
    keys = (DATA, "x-backup-database: redis", "deploy: {update_config: {order: start-first}}")
    assert "using stop-first" in "".join(await manager.deploy(specs_of(file_of(*keys))))
    assert await manager.deploy(specs_of(file_of(*keys, "user: nobody"))) == []


def test_a_matter_is_the_same_in_another_folder_and_line() -> None:
    (here,), (there,) = file_of("links: [db]").warnings, file_of(DATA, "links: [db]", folder="/b").warnings
    assert (str(here) == str(there), here.matter == there.matter) == (False, True)


@pytest.mark.parametrize(
    ("keys", "is_risk"),
    [
        (["links: [db]"], False),
        (["environment: {A: $COLOUR}"], False),
        ([DATA, "x-backup: '@daily'"], False),
        (["volumes: [data:/data, other:/other:ro]", "x-backup: '@daily keep-last=1'"], False),
        (["volumes: [data:/data, /srv:/files]", "x-backup: '@daily keep-last=1'"], True),
        (["volumes: [data:/data, /srv:/files]", "x-standby: 5s"], True),
        (["volumes: ['/var/run/docker.sock:/docker.sock']"], True),
    ],
)
def test_which_warnings_of_files_are_risks(keys: list[str], is_risk: bool) -> None:
    specs_of(loaded := file_of(*keys, rest="  other:"))
    assert [each.is_risk for each in loaded.warnings] == [is_risk]
