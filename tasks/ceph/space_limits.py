"""How full Ceph may become: the thresholds of its warnings and of its stop, and the space that it needs."""

from nornir_stack.settings import Size

# Shares of an OSD. Ceph stops all writes at FULL, but a fast writer passes it by more than a GiB. The rest is the reserve from
# which `ceph.unfreeze` gives. Ceph's own limits (0.85, 0.90, 0.95) leave too little on small disks.
NEARFULL, BACKFILLFULL, FULL = 0.70, 0.80, 0.85
SMALLEST_OSD = Size(20 << 30)  # it has a reserve of 3 GiB
# A monitor stops when 5 % of its file system are free (mon_data_avail_crit).
FREE_PERCENT = 10
