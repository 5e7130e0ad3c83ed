"""Choose which members send state transfers (`wsrep_sst_donor`)."""

from collections.abc import Mapping


def preferred_donors(name: str, segments: Mapping[str, int]) -> list[str]:
    """List the members that should send data to `name`: all others except the one that takes the writes.

    A donor leaves the load balancer during a transfer, so a writer as donor would interrupt all clients.

    Args:
        segments: The `gmcast.segment` of each member, in the order in which a single-writer listener uses the members. While `name`
            joins, the first of the others takes the writes.

    Returns:
        The members of the same segment first, and in each segment the last ones first. For an SST Galera uses the first one that is
        Synced, for an IST any of them (`gcs_group_find_donor`, gcs/src/gcs_group.cpp).
    """
    others = [one for one in segments if one != name]
    return sorted(others[:0:-1], key=lambda one: segments[one] != segments[name])
