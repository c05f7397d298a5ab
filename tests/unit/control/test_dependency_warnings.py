"""People hear at once of dependencies for which a service will not wait."""

from covey.model.objects import Revision, Service
from covey.model.specs import Dependency, ServiceSpec
from manager.control.services.notes import dependency_warnings
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change


def test_unknown_names_and_cycles() -> None:
    tables = Tables()
    for name, dependency in (("db", "disk"), ("disk", "web"), ("cache", "cache")):
        spec = ServiceSpec(name, depends_on=(Dependency(dependency),))
        change(tables, Service(name, name=name, revision_id=f"r-{name}"), Revision(f"r-{name}", spec=spec))
    web = ServiceSpec("web", depends_on=(Dependency("db"), Dependency("cahce"), Dependency("cache")))
    assert dependency_warnings(tables, web) == [
        "depends-on: web depends on db depends on disk depends on web, so web does not wait for db; remove one of these",
        "depends-on: there is no service 'cahce'; web waits 10 s for it; create it now, or correct the name",
    ]
    assert dependency_warnings(tables, ServiceSpec("api", depends_on=(Dependency("db"),))) == []
