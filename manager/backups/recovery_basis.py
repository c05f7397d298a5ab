"""Notices the changes that a recovery of the cluster needs, so that its state and images are saved soon after. Pure."""

import hashlib
from collections.abc import Iterator

from covey.model.backups import STATE
from covey.model.objects import (
    BackupSeries,
    BackupSource,
    Binding,
    Cluster,
    Network,
    Node,
    Service,
    StoredFile,
    Volume,
)
from covey.model.specs import BackupPolicy, Retention
from covey.model.updates.stable_revision import stable_revision
from manager.images.catalog import images_in_use
from manager.store.view import View

_DIGEST_CHARS = 16


def follows_changes(policy: BackupPolicy) -> bool:
    """Tell whether a schedule bears further backups. Without a rule for a period they pile up, or push all others out."""
    return policy.keep != Retention(last=policy.keep.last)


def basis_of(view: View, source: BackupSource) -> str:
    """Return a digest of what a recovery needs from one of the cluster's own series."""
    facts = _state_facts(view) if source == STATE else ((each.id, each.names) for each in images_in_use(view))
    return hashlib.sha256("\n".join(sorted(map(repr, facts))).encode()).hexdigest()[:_DIGEST_CHARS]


def _state_facts(view: View) -> Iterator[object]:
    """Leave out what changes all day by itself: tasks, statuses, stamps, single containers, and later backups."""
    for cluster in view.all(Cluster):
        yield cluster.spec, cluster.root_ca.digest, cluster.backups, cluster.join_secrets
        yield from (*cluster.registry_logins, *cluster.client_certificates)
    yield from ((each.id, each.role, each.spec) for each in view.all(Node))
    yield from ((each.id, each.spec, each.versions[-1:]) for each in view.all(StoredFile))
    yield from (each.id for each in view.all(Network))
    for service in view.all(Service):
        if (stable := stable_revision(view, service)).spec.one_off is None:
            yield stable.id, service.stopped
    for binding in view.all(Binding):
        if (volume := view.get(Volume, binding.volume_id)) is not None:
            yield binding.id, volume.id, volume.home, volume.generation
    yield from ((e.id, bool(e.good_id)) for e in view.all(BackupSeries) if e.source.service)
