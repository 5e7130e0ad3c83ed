"""Deploy, back up, repair and upgrade a Galera cluster.

The members are the hosts with the role `db`, which `DB` selects. `Galera` has their settings.

    galera.deploy().run(nr, dry_run=True)
    galera.recover(lost=["db3"]).run(nr)
    members = nornir_stack.survey(nr, galera.member_status, galera.DB)
"""

from nornir_stack.faces import attach_face

__getattr__, __dir__, __all__ = attach_face(__name__, __file__)
