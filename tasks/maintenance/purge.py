"""`maintenance.purge`: delete rows that OpenStack's services only marked as deleted."""

from collections.abc import Sequence

from nornir_stack import Run, chain
from nornir_stack.tasks.openstack.door import PURGE_HOSTS, purge_rows


@chain("maintenance.purge", hosts=PURGE_HOSTS)
def purge(run: Run, *, days: int = 90, services: Sequence[str] = (), rows: int = 1000, batches: int = 100) -> None:
    """Delete the rows that Nova, Cinder, Glance and Heat only marked as deleted.

    The services' own commands delete them, at most `rows` times `batches` rows in one run. The run warns about rows that remain.
    `nornir-stack check maintenance.purge` only counts.

    Args:
        days: Delete rows that were marked more than this number of days ago.
        services: Only these services.
        rows: Rows in a batch of Nova and Glance.
        batches: The maximum number of batches.
    """
    purge_rows(run, days=days, services=services, rows=rows, batches=batches)
