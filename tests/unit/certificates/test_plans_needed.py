"""A plan reads all routes, so services without routes, such as each `docker run`, cause none."""

import pytest
from msgspec.structs import replace

from covey.model.objects import Meta, Revision, Service
from covey.model.specs import EndpointSpec, HttpRoute
from manager.certificates.runner import affects_certificates
from manager.store.transaction import Change
from tests.support.planners.cluster_objects import change, two_nodes_one_service


@pytest.mark.parametrize("routes", [(), (HttpRoute(host="a.test"),)])
def test_only_services_that_have_or_had_routes_cause_a_plan(routes: tuple[HttpRoute, ...]) -> None:
    tables = two_nodes_one_service()
    first, plain = tables.get(Revision, "r1"), tables.get(Service, "web")
    spec = replace(first.spec, endpoint=EndpointSpec(routes=routes))
    second, other = (
        replace(first, id="r2", meta=Meta(), number=2, spec=spec),
        replace(plain, revision_id="r2"),
    )
    change(tables, second, other)
    for each in (
        Change(Service, plain, other),
        Change(Service, other, plain),
        Change(Revision, second, None),
    ):
        assert affects_certificates(tables, each) == bool(routes)
