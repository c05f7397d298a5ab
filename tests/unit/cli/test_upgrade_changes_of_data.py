"""What `covey cluster upgrade` says will change for services with data."""

from msgspec.structs import replace

from cli.hosts.upgrade_changes import BeforeUpgrade, changes_text, upgrade_changes
from covey.model.objects import Cluster
from covey.model.specs import ClusterSpec, DataWait, Mount
from covey.model.states import MountKind
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

CHOSEN = ClusterSpec(encrypt_networks=False, closed_ingress=False, strict_confinement=False)
SPECS = (
    with_mounts(replace(FRESH, name="db"), mount("data")),
    with_mounts(replace(FRESH, name="wiki"), Mount(MountKind.BIND, "/srv/wiki", "/wiki")),
    with_mounts(replace(FRESH, name="reader"), mount("data", read_only=True)),
    with_mounts(spec_with(replace(FRESH, name="cache"), ["data-wait=1s"]), mount("cache")),
)


def said(level: int, spec: ClusterSpec) -> str:
    changes = upgrade_changes(BeforeUpgrade(Cluster(spec=spec, feature_level=level), [], [], SPECS))
    return changes_text(changes) if changes else ""


def test_refusals_and_the_services_that_will_wait_are_announced() -> None:
    assert all(part in said(8, CHOSEN) for part in ("--risky-changes warn", "named volume (db, wiki)"))


def test_nothing_is_announced_that_was_chosen_or_has_changed_already() -> None:
    chosen = replace(CHOSEN, refuse_risky_changes=False, data_wait=DataWait(10**9, 10**9))
    assert said(8, chosen) == said(9, CHOSEN) == ""
