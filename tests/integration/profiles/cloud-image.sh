# A Debian cloud image. cloud-init writes netplan's file at the first boot, and /etc/hosts at each boot.
# Packages: cloud-init netplan.io systemd-resolved
set -eu
address=$1 gateway=$2
# udev does not run in a container, so `udevadm trigger` fails, and netplan with it
cat >/usr/local/sbin/udevadm <<'END'
#!/bin/sh
case $1 in trigger | control) ;; *) exec /usr/bin/udevadm "$@" ;; esac
END
chmod 755 /usr/local/sbin/udevadm
cat >/etc/cloud/cloud.cfg.d/01_debian_cloud.cfg <<'END'
apt_preserve_sources_list: true
manage_etc_hosts: true
datasource_list: [NoCloud, None]
disable_root: false
ssh_deletekeys: false
ssh_genkeytypes: []
END
seed=/var/lib/cloud/seed/nocloud
mkdir -p $seed
printf 'instance-id: i-0001\nlocal-hostname: %s\n' "$(hostname)" >$seed/meta-data
printf '#cloud-config\n' >$seed/user-data
cat >$seed/network-config <<END
version: 2
ethernets:
  host0:
    addresses: [$address]
    nameservers: {addresses: [$gateway], search: [example.net]}
    routes:
    - {to: default, via: $gateway}
END
rm -f /etc/systemd/network/*
systemctl enable systemd-resolved
