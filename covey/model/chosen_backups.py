"""Which backup of a series counts after a restore by release 0.8.0 (`BackupSeries.chosen_at_ns`). Pure.

Later releases store a `Fork` instead.
"""

from collections.abc import Iterable

from .objects import BackupSeries


def series_with(all_series: Iterable[BackupSeries], lineage: str) -> list[BackupSeries]:
    """Select the series that save the data of a lineage."""
    return [each for each in all_series if lineage and lineage in each.source.lineages]


def is_replaced(series: BackupSeries) -> bool:
    """Tell whether the last good backup of a series has data that a restore of an earlier one has replaced."""
    return 0 < series.chosen_at_ns < series.good_at_ns


def best_backup_ns(series: BackupSeries) -> int:
    """Return the moment of the backup that a recovery takes from a series; 0 if the store knows of none."""
    if not is_replaced(series):
        return series.good_at_ns
    return series.chosen_at_ns if series.chosen_id else 0
