"""Keeps the passwords of a service that gets the backup of another one's database, or says that it cannot. Pure.

The accounts that the target makes at its first start keep their passwords only with a dump. So an incomplete dump is
taken rather than the files that were saved right after it; to get those, people name their series. The target begins a
new series, and the original's do not change.
"""

from collections.abc import Sequence

from covey import limits
from covey.model.backups import SeriesEntry, slot_name
from covey.model.objects import Service
from covey.model.services.slot_key import slot_number
from manager.store.view import View

from .restore_plan import RestorePlan
from .sources import database_volumes


def for_another_service(all_series: Sequence[SeriesEntry], names: Sequence[str]) -> list[SeriesEntry]:
    """Leave out files that were saved only because the dump just before them was incomplete, unless they are named.

    They would give another service the original's passwords and settings, such as where it archives its log.
    """
    left_out = set[str]()
    for dump in (each for each in all_series if each.backups and not each.source.volume):
        last, slot = dump.backups[-1], slot_name(dump.source)
        of_slot = (e for e in all_series if e.source.volume and slot_name(e.source) == slot)
        files = [each for each in of_slot if each.source.lineage in dump.source.lineages]
        later = ([e.at_ns - last.at_ns for e in each.backups if e.at_ns >= last.at_ns] for each in files)
        is_one_round = all(len(each) == 1 and each[0] < limits.backup_time_limit_ns for each in later)
        if last.database and last.warnings and is_one_round and not any(e.name in last.beside for e in files):
            left_out.update(each.name for each in files)
    is_named = any(":" in name or name in left_out for name in names)
    return [each for each in all_series if is_named or each.name not in left_out]


def password_warnings(view: View, plan: RestorePlan) -> list[str]:
    """Warn if another service gets the files of a server, as there is no dump."""
    if not plan.original or plan.dump or (service := view.get(Service, plan.service_id)) is None:
        return []
    if database_volumes(view, service, slot_number(plan.place)).isdisjoint(e.name for e in plan.volumes):
        return []
    return [
        f"this backup has the database's files, and not a dump, so {service.name} gets the passwords and settings of "
        f"{plan.original} in place of its own"
    ]
