# Group docs: an export of NFS version 4, on one server at a time. Clients use it with `mount -t
# nfs4 10.77.2.120:/docs /mnt`.
#
# First, on each server that may run the group:
# - Install NFS-Ganesha. Its own service would take the port on all addresses, and so would the
#   kernel's nfs-server:
#       apt-get install nfs-ganesha nfs-ganesha-vfs
#       systemctl disable --now nfs-ganesha

# The preferred server comes first.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: docs}
spec:
  servers: [n1, n2]
---
# Clients connect to this address.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: docs-address}
spec:
  group: docs
  type: floating-ip
  address: 10.77.2.120/24
---
# The files, and which clients use them. Both servers have all of it.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: docs-disk}
spec:
  group: docs
  type: mirror-disk
  # A block device is faster: `device: /dev/vg0/data`, the same on both.
  file: /var/lib/clusterctl/docs.img
  size: 2GiB
  mountPoint: /srv/docs
  # The file system is made once, and only if the disk is blank.
  formatConsent: first-build
  # Each mirror of the cluster needs its own.
  port: 7794
  # The data may cross the clients' network. `none` saves CPU time.
  encryption: tls
  startTimeout: 1m
  stopTimeout: 1m
---
# What is exported, and to whom.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: docs-settings}
spec:
  group: docs
  type: script
  dependsOn: [docs-disk]
  start:
    text: |
      #!/bin/sh
      set -eu
      # Everybody may write at first, as in /tmp. Change that with chown and chmod on the owner.
      [ -d /srv/docs/export ] || mkdir -m 1777 /srv/docs/export
      mkdir -p /srv/docs/clients /run/ganesha
      cat >/run/ganesha/docs.conf <<'END'
      NFS_CORE_PARAM {
          Bind_Addr = 10.77.2.120;
          Protocols = 4;
          Enable_UDP = false;
          Enable_NLM = false;
          Enable_RQUOTA = false;
          Dbus_Name_Prefix = "group_docs";
      }
      NFSv4 {
          # Clients find the same server after a failover, and get their open files and locks back.
          Server_Scope = "10.77.2.120";
          Server_Owner = "10.77.2.120";
          RecoveryRoot = "/srv/docs/clients";
          # New files wait until all clients are back, for Grace_Period seconds at most.
          Lease_Lifetime = 20;
          Grace_Period = 30;
          Only_Numeric_Owners = true;
      }
      NFS_KRB5 { Active_krb5 = false; }
      EXPORT {
          Export_Id = 1;
          Path = "/srv/docs/export";
          Pseudo = "/docs";
          SecType = sys;
          Squash = root_squash;
          Anonymous_Uid = 65534;
          Anonymous_Gid = 65534;
          FSAL { Name = VFS; }
          CLIENT { Clients = 10.77.2.0/24; Access_Type = RW; }
      }
      END
---
# The NFS server of this group alone.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: docs-server}
spec:
  group: docs
  type: application
  dependsOn: [docs-address, docs-disk, docs-settings]
  command: [ganesha.nfsd, -F, -L, STDERR, -f, /run/ganesha/docs.conf, -p, /run/ganesha/docs.pid]
  startedWhen:
    port: 2049
    address: 10.77.2.120
---
# Says that the server answers.
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: docs-answers}
spec:
  type: nfs
  target: resource/docs-server
  addresses: [10.77.2.120]
  interval: 10s
  timeout: 5s
