# Installs clusterctl and forms a cluster of the inventory's group `clusterctl`.
# It can be repeated, and continues an interrupted run. It never upgrades or removes a server.
#
#   ansible-playbook -i inventory.yaml install.yaml

- name: Install a cluster
  hosts: clusterctl
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    _servers: "{{ groups['clusterctl'] }}"
    _members: >-
      {{ _servers | map('extract', hostvars) | selectattr('_agent.rc', 'eq', 0)
         | map(attribute='inventory_hostname') | list }}
    _issuer: "{{ (_members + _servers) | first }}"
    _joins: "{{ inventory_hostname not in _members and inventory_hostname != _issuer }}"
    _identity: >-
      {{ ['--server=' ~ inventory_hostname]
         + clusterctl_addresses | map('regex_replace', '^', '--address=') | list }}
    _downloads: /var/cache/clusterctl-install

  tasks:
    # A server that is left out may be the one that has the cluster, and we would begin a second.
    - name: Check the inventory
      ansible.builtin.assert:
        that:
          - ansible_play_batch | length == _servers | length
          - clusterctl_name is defined and clusterctl_private is defined
          - clusterctl_addresses is defined and clusterctl_packages is defined
        fail_msg: Run this on all servers at once, with the variables of inventory.example.yaml.
        quiet: true

    - name: Look for the package
      ansible.builtin.command: dpkg-query --show --showformat=${db:Status-Status} clusterctl
      register: _package
      changed_when: false
      failed_when: false
      check_mode: false

    - name: Install the package
      when: _package.stdout != 'installed'
      block:
        # An etcd that is installed already may be in use, so it is left alone.
        - name: Keep Debian's etcd from starting
          ansible.builtin.command:
            cmd: systemctl mask etcd.service
            creates: /usr/bin/etcd

        - name: Copy the packages
          ansible.builtin.copy:
            src: "{{ item }}"
            dest: "{{ _downloads }}/"
            mode: "0644"
          loop: "{{ clusterctl_packages }}"

        - name: Update the package lists
          ansible.builtin.command: apt-get update
          when: not clusterctl_offline | default(false)
          changed_when: true

        - name: Install the packages
          ansible.builtin.command:
            argv: >-
              {{ ['apt-get', 'install', '--yes', '--no-remove'] + clusterctl_packages
                 | map('basename') | map('regex_replace', '^', _downloads ~ '/') | list }}
          environment:
            DEBIAN_FRONTEND: noninteractive
          changed_when: true

    # `init` and `join` enable the agent when everything else is written.
    - name: Find the servers that belong to a cluster
      ansible.builtin.command: systemctl is-enabled clusterctl-agent
      register: _agent
      changed_when: false
      failed_when: false
      check_mode: false

    - name: Read the name of their cluster
      ansible.builtin.slurp:
        src: /etc/clusterctl/cluster.json
      register: _facts
      failed_when: >-
        _facts.content is undefined
        or (_facts.content | b64decode | from_json).cluster != clusterctl_name
      when: inventory_hostname in _members

    - name: Make sure that no stopped cluster is there
      ansible.builtin.stat:
        path: /etc/clusterctl/cluster.json
      register: _earlier
      failed_when: _earlier.stat.exists
      when: not _members and inventory_hostname != _issuer

    # After the checks: a server of another cluster must keep its own secrets.
    - name: Make the folders for secrets
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        mode: "0700"
      loop: [/etc/clusterctl, /etc/clusterctl/secrets]

    - name: Write the secrets
      ansible.builtin.copy:
        content: "{{ clusterctl_secrets[item] }}"
        dest: /etc/clusterctl/secrets/{{ item }}
        mode: "0600"
      loop: "{{ clusterctl_secrets | default({}) | list }}"
      no_log: true
      diff: false

    - name: Begin the cluster
      ansible.builtin.command:
        argv: >-
          {{ ['clusterctl', 'cluster', 'init', clusterctl_name, '--private=' ~ clusterctl_private]
             + (['--public=' ~ clusterctl_public] if clusterctl_public is defined else [])
             + _identity + clusterctl_init_options | default([]) }}
      when: not _members and inventory_hostname == _issuer
      changed_when: true

    - name: Make a token for each new server
      ansible.builtin.command:
        argv: >-
          {{ ['clusterctl', 'cluster', 'token', '--ttl=15m', '--server=' ~ inventory_hostname]
             + (['--replace'] if inventory_hostname in clusterctl_replace | default([]) else []) }}
      delegate_to: "{{ _issuer }}"
      register: _token
      when: _joins | bool
      changed_when: true
      failed_when: false
      no_log: true

    - name: Join, one server at a time
      ansible.builtin.command:
        argv: "{{ ['clusterctl', 'cluster', 'join', '-'] + _identity }}"
        stdin: "{{ _token.stdout }}"
      register: _join
      when: _token.rc | default(1) == 0
      throttle: 1
      changed_when: true
      failed_when: false
      no_log: true

    # no_log hides the errors of these two tasks, too. They contain no secret.
    - name: Report a join that failed
      ansible.builtin.fail:
        msg: "{{ _token.stderr | default('') }}{{ _join.stderr | default('') }}"
      when: _joins | bool and not ansible_check_mode and _join.rc | default(1) != 0

    - name: Apply the specs
      when: clusterctl_specs is defined and inventory_hostname == _issuer and not ansible_check_mode
      block:
        - name: Make a folder for the specs
          ansible.builtin.tempfile:
            state: directory
          register: _specs
          changed_when: false

        - name: Copy the specs
          ansible.builtin.copy:
            src: "{{ clusterctl_specs }}/"
            dest: "{{ _specs.path }}/"
            mode: preserve
          changed_when: false

        - name: Compare the specs with the cluster
          ansible.builtin.command:
            argv: [clusterctl, diff, "{{ _specs.path }}"]
          register: _diff
          changed_when: false
          failed_when: _diff.rc not in [0, 1]

        - name: Apply what differs
          ansible.builtin.command:
            argv: [clusterctl, apply, "{{ _specs.path }}"]
          when: _diff.rc == 1
          changed_when: true
      always:
        - name: Remove the copy of the specs
          ansible.builtin.file:
            path: "{{ _specs.path }}"
            state: absent
          when: _specs.path is defined
          changed_when: false
