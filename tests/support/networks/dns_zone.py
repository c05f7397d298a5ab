"""DNS zones for tests."""

from agent.dns.zone import Zone
from covey.model.networks.tables import NetworkTable


def build_zone(table: NetworkTable) -> Zone:
    """Return a new zone with the names of a table."""
    zone = Zone()
    zone.set_table(table)
    return zone
