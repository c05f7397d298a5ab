"""Changes of services in a `PlannerCluster`, with the checks that a request passes."""

from covey.model.objects import Service
from covey.model.specs import ServiceSpec
from manager.control import services
from manager.store.draft import Draft
from manager.store.view import BY_NAME

from .planner_cluster import PlannerCluster


def request(cluster: PlannerCluster, wanted: ServiceSpec) -> str:
    """Create or update a service, and return its id."""

    def change(draft: Draft) -> None:
        if found := draft.find(Service, BY_NAME, wanted.name):
            services.update_service(draft, found[0].id, found[0].meta.version, wanted, cluster.rng)
        else:
            services.create_service(draft, wanted, cluster.rng)

    cluster.write(change)
    return cluster.tables.find(Service, BY_NAME, wanted.name)[0].id
