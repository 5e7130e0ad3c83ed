# yaml-language-server: $schema=.schema.json#/$defs/defaults
# The SSH user. Any user other than root needs sudo.
username: root

#connection_options:
#  ssh:
#    extras: # without them: ~/.ssh/config, your SSH agent and ~/.ssh/known_hosts
#      client_keys: [~/.ssh/cloud] # cron has no SSH agent. Name a key without a passphrase
#      sudo_password: !secret env:SUDO_PASSWORD # if sudo asks for a password

data:
  # Declare each network once. `nornir-stack inventory check` compares all addresses with it.
  networks:
    data:
      cidr: 192.0.2.0/24
      gateway: 192.0.2.1
      #pools: # ranges that a DHCP server or OpenStack assigns. Keep your hosts out of them
      #  - {first: 192.0.2.100, last: 192.0.2.199}
    #replication: # a second network, for the traffic between database members
    #  cidr: 10.10.0.0/24

  # Settings of all hosts.
  #system:
  #  extra_hosts: # additional lines in /etc/hosts
  #    192.0.2.20: [dbcluster1.example.net]
  #  package_mirror: http://mirror.example.net/debian # replaces the distribution's package servers
  #  package_proxy: http://proxy.example.net:3128 # for the package manager
  #  ntp_servers: [ntp1.example.net, ntp2.example.net]
  #  boot_timeout: 30m # for a host that needs more than 20 minutes to reboot
  #  shutdown_timeout: 10m # for a VM that needs more than 5 minutes to shut down
  #  sysctl:
  #    vm.swappiness: 1

  # `nornir-stack schedule install` checks and backs up all hosts regularly.
  #schedule:
  #  mail_to: [ops@example.net] # it needs this or `notify`. With [], messages reach only the journal
  #  notify: [!secret file:~/.config/cloud/chat] # a URL of Slack, Teams, Matrix or a mail server
  #  backup_host: store1 # stores the backups of the database. `schedule install` needs it, or a bucket
