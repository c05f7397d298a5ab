"""The operator's command for logins, and promises about who may connect."""

from collections.abc import Iterator
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from covey.model.networks.tables import ServiceRow
from covey.model.objects import FileContent, Node, content_id
from covey.model.routing.route_logins import login_digests
from covey.model.specs import EndpointSpec
from manager.control.files.changes import update_file
from manager.store.draft import Draft
from tests.sim.checkers import InvariantViolation
from tests.sim.operations.promise import Promise
from tests.sim.operations.stack import LOGINS
from tests.sim.operations.told import Told, Typed, secret_named

if TYPE_CHECKING:
    from tests.sim.operations.operator import Operator

_CLIENTS = ("192.0.2.7", "192.0.2.8", "2001:db8::7", "203.0.113.1")


def change_password(operator: "Operator", draft: Draft) -> Typed:
    """`secret update` of a login."""
    rng = operator.rng
    file, data = secret_named(draft, rng.choice(LOGINS)), f"ada:{rng.getrandbits(32)}".encode()
    update_file(draft, file.id, file.meta.version, file.spec, data, rng, operator.now_ns)
    return Typed("password")


def _admitted(limits: EndpointSpec | ServiceRow) -> set[str]:
    subnets = [ip_network(each) for each in limits.allow_from]
    return {each for each in _CLIENTS if not subnets or any(ip_address(each) in subnet for subnet in subnets)}


class OnlyPeopleLoosenLimits(Promise):
    """Nothing but an update or a deploy removes or widens an allow list, or removes a login."""

    def on_change(self, before: Told, now: Told, typed: Typed) -> None:
        had, has = before.asked.endpoint, now.asked.endpoint
        if now.name in typed.specs:
            return
        if _admitted(has) - _admitted(had) or (had.route_login and not has.route_login):
            raise InvariantViolation(f"{typed.verb} loosens the limits of {now.name}")


class LimitsHoldAtOnce(Promise):
    """A new or narrower limit holds at once on all nodes. One that is removed or widened stays while the update holds."""

    def soon(self, told: Told) -> Iterator[str]:
        for agent in self.world.agents:
            table = agent.disk.get(("table", "net-ingress"))
            rows = [each for each in (table.services if table else ()) if each.service_id == told.id]
            revisions = (each for (kind, _), each in agent.disk.items() if kind == "revision")
            for limits in (*rows, *(each.spec.endpoint for each in revisions if each.service_id == told.id)):
                yield from self._of_list(told, _admitted(limits))
            logins, node = agent.session.certificates.logins, self.world.tables.get(Node, agent.name)
            if node is not None and node.spec.routes_denied:
                if logins:
                    yield "has its login on a node that is denied routes"
                continue
            for row in (each for each in rows if each.routes):
                yield from self._of_login(told, row.route_login, logins)

    def _before(self, told: Told) -> list[EndpointSpec | None]:
        """List what served before the holds that a service is in; None where the operator cannot know that."""
        hold, found = self.world.service(told).hold, [told.stable] if told.is_on_trial else []
        if hold is not None and hold.serving_revision_id:
            found.append(self.world.history.revisions[hold.serving_revision_id].spec)
        return [spec and spec.endpoint for spec in found]

    def _of_list(self, told: Told, admitted: set[str]) -> Iterator[str]:
        asked, before = _admitted(told.asked.endpoint), self._before(told)
        if admitted - asked:
            yield f"admits {sorted(admitted - asked)}, which its allow list excludes"
        if not before and admitted != asked:
            yield f"refuses {sorted(asked - admitted)}, which its allow list has"
        if len(before) == 1 and before[0] is not None and _admitted(before[0]) < admitted:
            yield "admits more clients during its trial"

    def _of_login(self, told: Told, name: str, logins: dict[str, str]) -> Iterator[str]:
        asked, before = told.asked.endpoint.route_login, self._before(told)
        if name != asked and (asked or not before):
            yield f"has the login {name!r}, not {asked!r}"
        if not name and any(each and each.route_login for each in before):
            yield "loses its login during its trial"
        if name:
            file = secret_named(self.world.tables, name)
            data = self.world.tables.get(FileContent, content_id(file.id, file.versions[-1].number)).data
            if logins.get(name, "").split() != login_digests(name, data):
                yield f"has a node without the newest passwords of {name}"
