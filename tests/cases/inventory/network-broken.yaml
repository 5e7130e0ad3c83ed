fact: a network's form, its gateway and its pools are checked
defaults: |
  username: root
  data:
    networks:
      data:
        cidr: 10.77.0.0/24
        gateway: 10.77.1.1
        pools:
          - {first: 10.77.0.100, last: 10.77.1.20}
          - {first: 10.77.0.90, last: 10.77.0.80}
      storage: {cidr: 10.78.0.1/24}
      public: {cdr: 10.79.0.0/24}
problems:
  - 'defaults.yaml:6: networks.data.gateway: 10.77.1.1 is outside 10.77.0.0/24'
  - 'defaults.yaml:8: networks.data.pools.0.last: 10.77.1.20 is outside 10.77.0.0/24'
  - 'defaults.yaml:9: networks.data.pools.1: ''first'' (10.77.0.90) is after ''last'' (10.77.0.80)'
  - 'defaults.yaml:10: networks.storage.cidr: 10.78.0.1/24 has host bits set. Write 10.78.0.0/24, or 10.78.0.1 for one address'
  - 'defaults.yaml:11: networks.public.cidr: missing'
  - 'defaults.yaml:11: networks.public.cdr: unknown key. Did you mean ''cidr''?'
