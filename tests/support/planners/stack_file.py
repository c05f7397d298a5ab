"""A stack's file for tests of the planners: it remembers its services, and deploys them as the control API does."""

from unittest.mock import patch

from msgspec.structs import replace

from covey.model.specs import ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL
from manager.control.stacks.deploy import Deployment, WantedStack, deploy_stack
from manager.releases.stacks import services_of
from tests.support.planners.planner_cluster import PlannerCluster

STACK = "stack"


class StackFile:
    """Its services get the ids that `PlannerCluster.create` would give them."""

    def __init__(self, cluster: PlannerCluster) -> None:
        self._cluster = cluster
        self.services: dict[str, ServiceSpec] = {}

    def wanted(self) -> WantedStack:
        specs = tuple(replace(spec, labels={NAMESPACE_LABEL: STACK}) for spec in self.services.values())
        return WantedStack(STACK, services=specs, members=frozenset(self.services))

    def deploy(self, stack: WantedStack | None = None) -> Deployment:
        """Deploy the file, or a part of it."""
        cluster, done, wanted = self._cluster, list[Deployment](), stack or self.wanted()
        present = services_of(cluster.tables, STACK)
        ids = [f"svc-{spec.name}" for spec in wanted.services if spec.name not in present]
        with patch("manager.control.services.changes.new_id", side_effect=ids):
            cluster.write(
                lambda draft: done.append(deploy_stack(draft, wanted, cluster.rng, cluster.now_ns()))
            )
        return done[0]
