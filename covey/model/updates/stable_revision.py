"""The two revisions of a service. They differ only during a trial of canaries.

The *current* revision is what was last asked for: updates, `inspect` and `stack diff` start from it. The *stable* one is
how the service works: its tasks, ports, routes, names and number of replicas.

A merged revision is a subclass of `Revision` for which the store has no table, so `Draft.put` refuses it. With a type
of its own, most functions of the orchestrator would have to take either.
"""

from functools import partial

from msgspec.structs import astuple, replace

from covey.errors import Bug
from covey.model.objects import Revision, Service
from covey.model.specs import ServiceSpec
from covey.model.stored_objects import StoredObjects
from covey.model.updates import canaries


class MergedRevision(Revision, frozen=True):
    """A stored revision whose spec has some settings of other revisions.

    The store has no table for this type, so such a revision cannot be stored by mistake.
    """


def current_revision(view: StoredObjects, service: Service) -> Revision:
    """Return what was last asked for."""
    return _stored(view, service, service.revision_id)


def stable_revision(view: StoredObjects, service: Service) -> Revision:
    """Return the revision by which a service works. Without a trial, that is the current revision.

    During a trial it is merged from three sources:

    * The old revision (`Trial.stable_revision_id`) says what the tasks run, and which networks they are attached to.
    * The revision with the settings in force (`settings_revision_id`) has the placement, the restart policy, the
      aliases on those networks, and everything outside the task's spec, such as ports and routes.
    * The number of replicas is `Trial.replicas`, or that of the current revision if this is 0.
    """
    if service.trial is None:
        return current_revision(view, service)
    merged = canaries.stable_revision(service, partial(_stored, view, service))
    return with_spec(merged, merged.spec)


def with_spec(revision: Revision, spec: ServiceSpec) -> MergedRevision:
    """Return a revision with another spec, for reading only."""
    return replace(MergedRevision(*astuple(revision)), spec=spec)


def _stored(view: StoredObjects, service: Service, revision_id: str) -> Revision:
    revision = view.get(Revision, revision_id)
    if revision is None:
        raise Bug(f"service {service.id} has no revision {revision_id}")
    return revision
