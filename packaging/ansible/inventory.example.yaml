# Each host's name becomes the name of its server.
clusterctl:
  hosts:
    n1: {clusterctl_addresses: [10.77.1.11, 10.77.2.11]}  # the private one first
    n2: {clusterctl_addresses: [10.77.1.12, 10.77.2.12]}
    n3: {clusterctl_addresses: [10.77.1.13, 10.77.2.13]}
  vars:
    clusterctl_name: demo
    clusterctl_private: 10.77.1.0/24
    clusterctl_public: 10.77.2.0/24  # optional
    clusterctl_packages: [../../dist/clusterctl_0.3.0_amd64.deb]  # on the control node

    # All optional:
    # clusterctl_specs: /srv/cluster                      # a folder of specs to apply
    # clusterctl_secrets: {bmc: "{{ vault_bmc }}"}        # files in /etc/clusterctl/secrets
    # clusterctl_init_options: [--profile=virtual]
    # clusterctl_replace: [n1]                            # blank machines in place of lost servers
    # clusterctl_offline: true                            # no apt-get update: list etcd-server above
