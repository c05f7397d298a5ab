"""Keeps the cluster's logins at registries, and decides which node may have one. Pure."""

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument, NotFound, PermissionDenied, ResourceExhausted
from covey.model.images.reference import parse
from covey.model.objects import Cluster, RegistryLogin, Revision, Task
from covey.model.specs import RegistryAuth
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View


def check_credentials(registry: str, auth: RegistryAuth) -> None:
    """Refuse credentials that cannot be right."""
    if not auth.username or not auth.password:
        missing = "password" if auth.username else "user name"
        raise InvalidArgument(f"registry {registry}: the {missing} is empty; give both")
    most = limits.registry_password_bytes_max
    if len(auth.password.encode()) > most:
        raise InvalidArgument(f"registry {registry}: the password has more than {most} bytes")


def log_in(draft: Draft, login: RegistryLogin) -> None:
    """Keep a login. It replaces the one that the cluster has for this registry."""
    cluster = get_cluster(draft)
    others = tuple(each for each in cluster.registry_logins if each.registry != login.registry)
    if len(others) >= limits.registry_logins_max:
        raise ResourceExhausted(
            f"the cluster has logins at {len(others)} registries, which is the maximum; remove one with covey logout"
        )
    logins = sorted((*others, login), key=lambda each: each.registry)
    draft.put(replace(cluster, registry_logins=tuple(logins)))


def log_out(draft: Draft, registry: str) -> None:
    """Forget a login. Raises `NotFound` if there is none."""
    cluster = get_cluster(draft)
    left = tuple(each for each in cluster.registry_logins if each.registry != registry)
    if left == cluster.registry_logins:
        raise NotFound(f"the cluster is not logged in to {registry}; covey login lists the current logins")
    draft.put(replace(cluster, registry_logins=left))


def find_login(view: View, registry: str) -> RegistryAuth | None:
    """Return the cluster's credentials for a registry, if it has any."""
    logins = (login for cluster in view.all(Cluster) for login in cluster.registry_logins)
    return next((each.auth for each in logins if each.registry == registry), None)


def login_for_task(view: View, node_id: str, task_id: str) -> RegistryAuth | None:
    """Return the login for the image of a task. Only the node that runs the task may have it."""
    task = view.get(Task, task_id)
    if task is None or task.node_id != node_id or task.status.state.terminal:
        raise PermissionDenied(f"node {node_id} runs no task {task_id}")
    revision = view.get(Revision, task.revision_id)
    if revision is None:
        return None
    return find_login(view, parse(revision.spec.task.container.image).registry)
