username: root
connection_options: {ssh: {extras: {known_hosts: LAB/known_hosts, client_keys: [LAB/id_ed25519]}}}
data:
  networks:
    main: {cidr: 10.1.0.0/24}
    public: {cidr: 10.77.199.0/24, kind: public, gateway: 10.77.199.1, floating: [{first: 10.77.199.100, last: 10.77.199.220}]}
