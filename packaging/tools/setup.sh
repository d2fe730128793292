#!/bin/sh
# Makes this checkout ready to run: Debian packages, a virtual environment, etcd. Called by every
# target of the Makefile; does nothing (and needs no network) when all of it is there already.
#
# No service is started: etcd is unpacked into .tools, and a temporary policy-rc.d forbids what
# other packages might start.
#
#   setup.sh [test|long|guest|data|bench]  test: also the etcd of the other Debian release, and what
#                               servers of tests boot systemd with; long: and what only the long
#                               tests need; guest: what tests/system/guests needs; data: the database of
#                               examples/03-postgres-mirror; bench: what only the benchmarks need
#   setup.sh acceptance         the workloads of tests/system/acceptance, their clients, and the guest
#   setup.sh pacemaker          Pacemaker and PAF, for the comparisons with them
set -eu

root=$(CDPATH='' cd -- "$(dirname -- "$0")/../.." && pwd)
venv=$root/.venv
tools=$root/.tools
locks=$root/packaging/requirements
stamp=$venv/.ready
wish=${1:-}
updated=
lock_timeout_s=1200

say() { printf '%s\n' "setup: $*" >&2; }

die() {
  say "$1"
  exit "${2:-1}"
}

fingerprint() {
  cat "$root/pyproject.toml" "$root/reconciler/__init__.py" "$locks"/*.txt "$0" | sha256sum | cut -d' ' -f1
}

have() { command -v "$1" >/dev/null 2>&1 || [ -x "/usr/sbin/$1" ] || [ -x "/sbin/$1" ]; }

update_lists() {
  [ -z "$updated" ] || return 0
  updated=yes
  [ "$(id -u)" = 0 ] || return 0
  # apt has no option to wait for the lock of its lists.
  for delay in 0 5 15 40; do
    sleep $delay
    if apt-get update -q >&2; then return 0; fi
  done
  die "the package lists cannot be updated; next: apt-get update"
}

install_packages() {
  command -v apt-get >/dev/null || die "these programs are missing, install them: $*"
  [ "$(id -u)" = 0 ] || die "packages are missing; next: sudo apt-get install -y --no-install-recommends $*" 8
  say "installing $*"
  # One setup at a time: the first to finish would remove the policy that the other relies on.
  exec 9>/run/clusterctl-setup.lock
  flock -w $lock_timeout_s 9 || die "another setup is still installing packages; next: run this again"
  policy=/usr/sbin/policy-rc.d
  if [ ! -e $policy ]; then
    trap 'rm -f /usr/sbin/policy-rc.d' EXIT INT TERM
    printf '#!/bin/sh\nexit 101\n' >$policy
    chmod 755 $policy
  else
    policy=
  fi
  update_lists
  # A package's script may signal process 1 (libc6: `telinit u`). A process 1 that is not systemd can
  # end of it, and this machine with it: so the scripts get one of their own.
  set -- apt-get install -y -q -o DPkg::Lock::Timeout=$lock_timeout_s --no-install-recommends "$@"
  if [ ! -d /run/systemd/system ] && unshare --pid --fork --mount-proc true 2>/dev/null; then
    set -- unshare --pid --fork --kill-child --mount-proc "$@"
  fi
  DEBIAN_FRONTEND=noninteractive "$@" >&2 9>&-
  if [ -n "$policy" ]; then
    rm -f $policy
    trap - EXIT INT TERM
  fi
  exec 9>&-
}

# program:package
missing_packages() {
  for pair in ip:iproute2 nft:nftables nsenter:util-linux ipmi_sim:openipmi ipmitool:ipmitool; do
    have "${pair%%:*}" || printf '%s ' "${pair##*:}"
  done
  case $wish in long | guest | bench) have fio || printf 'fio ' ;; esac
  if [ "$wish" = bench ]; then
    have keepalived || printf 'keepalived '
    have haproxy || printf 'haproxy '
  fi
  case $wish in test | long | acceptance | data | bench) have mkfs.ext4 || printf 'e2fsprogs ' ;; esac
  case $wish in long | bench) have chromium || printf 'chromium ' ;; esac
  [ "$wish" != long ] || [ -e /usr/share/doc/fonts-noto-cjk ] || printf 'fonts-noto-cjk '
  case $wish in long | acceptance) have keepalived || printf 'keepalived ' ;; esac
  case $wish in long | acceptance | pacemaker)
    for package in pacemaker corosync pacemaker-cli-utils fence-agents resource-agents resource-agents-paf; do
      dpkg -s $package >/dev/null 2>&1 || printf '%s ' $package
    done
    ;;
  esac
  case $wish in test | long | acceptance) ;; *) return 0 ;; esac
  for pair in systemd-nspawn:systemd-container dbus-daemon:dbus git:git sysctl:procps; do
    have "${pair%%:*}" || printf '%s ' "${pair##*:}"
  done
  [ "$wish" != test ] || return 0
  # The services that `create` makes groups of, and what resource agents need.
  for pair in haproxy:haproxy mariadbd:mariadb-server tgtd:tgt nginx:nginx ganesha.nfsd:nfs-ganesha \
    qemu-system-x86_64:qemu-system-x86 qemu-img:qemu-utils fuser:psmisc curl:curl modprobe:kmod; do
    have "${pair%%:*}" || printf '%s ' "${pair##*:}"
  done
  for package in nfs-ganesha-vfs libodbc2 odbc-mariadb odbc-postgresql; do
    dpkg -s $package >/dev/null 2>&1 || printf '%s ' $package
  done
  have redis-server || printf 'redis-server '
  have xmllint || printf 'libxml2-utils '
  [ -d /usr/lib/ocf/resource.d/heartbeat ] || printf 'resource-agents '
  [ -e /usr/lib/ocf/resource.d/pacemaker/Stateful ] || printf 'pacemaker-resource-agents '
  [ -e /usr/lib/ocf/resource.d/heartbeat/pgsqlms ] || printf 'resource-agents-paf '
  have ping || printf 'iputils-ping '
  [ "$wish" = long ] || return 0
  for pair in bird:bird2 vtysh:frr named:bind9 dig:bind9-dnsutils avahi-publish:avahi-utils \
    smbd:samba smbclient:smbclient cupsfilter:cups mount.fuse3:fuse3 bindfs:bindfs; do
    have "${pair%%:*}" || printf '%s ' "${pair##*:}"
  done
  have mkfs.xfs || printf 'xfsprogs '
  have mkfs.btrfs || printf 'btrfs-progs '
  have debootstrap || printf 'debootstrap '
  for pair in promtool:prometheus snmptrapd:snmptrapd rsyslogd:rsyslog; do
    have "${pair%%:*}" || printf '%s ' "${pair##*:}"
  done
  [ -e /usr/share/doc/rsyslog-gnutls ] || printf 'rsyslog-gnutls '
  # What the monitors are tried against.
  for package in vsftpd dovecot-imapd dovecot-pop3d postfix slapd bind9 clamav-daemon freeradius \
    nfs-ganesha libsqliteodbc tdsodbc; do
    dpkg -s $package >/dev/null 2>&1 || printf '%s ' $package
  done
  [ -d /usr/share/tomcat10 ] || printf 'tomcat10-common '
  for pair in libvirtd:libvirt-daemon-system virsh:libvirt-clients \
    xmllint:libxml2-utils named:bind9 host:bind9-host openssl:openssl; do
    have "${pair%%:*}" || printf '%s ' "${pair##*:}"
  done
  # What resource agents need.
  for pair in apache2:apache2-bin rsync:rsync wget:wget; do
    have "${pair%%:*}" || printf '%s ' "${pair##*:}"
  done
}

unpack_etcd() {
  for pair in etcd:etcd-server etcdctl:etcd-client; do
    program=${pair%%:*}
    if have "$program" || [ -x "$tools/usr/bin/$program" ]; then continue; fi
    command -v apt-get >/dev/null || die "$program is missing: put it on PATH"
    say "unpacking ${pair##*:} into .tools"
    directory=$(mktemp -d)
    if ! (cd "$directory" && apt-get download -q "${pair##*:}" >/dev/null 2>&1); then
      update_lists
      (cd "$directory" && apt-get download -q "${pair##*:}" >&2) ||
        die "cannot download ${pair##*:}; is the network there? next: apt-get update"
    fi
    mkdir -p "$tools"
    dpkg -x "$directory"/*.deb "$tools"
    rm -rf "$directory"
  done
}

# The store has to work with the etcd of each release that the product is for.
unpack_other_etcds() {
  own=$(. /etc/os-release && echo "${VERSION_CODENAME:-}")
  for suite in bookworm trixie; do
    [ "$suite" = "$own" ] || sh "$root/packaging/tools/etcd.sh" "$suite"
  done
}

have_postgres() {
  set -- /usr/lib/postgresql/*/bin/initdb
  [ -x "$1" ]
}

# The package would make a database of its own and start it: neither is wanted.
install_postgres() {
  have_postgres && return 0
  common=/etc/postgresql-common
  if [ "$(id -u)" = 0 ] && [ ! -e $common/createcluster.conf ]; then
    mkdir -p $common
    echo "create_main_cluster = false" >$common/createcluster.conf
  fi
  install_packages postgresql
}

usable() {
  "$1" -c 'import sys, ensurepip, venv; sys.exit(sys.version_info < (3, 11))' 2>/dev/null
}

# The system's comes first: the package runs on it, and one built by hand is usually not optimized.
find_python() {
  for name in /usr/bin/python3 python3 python3.15 python3.14 python3.13 python3.12 python3.11; do
    if command -v "$name" >/dev/null 2>&1 && usable "$name"; then
      command -v "$name"
      return 0
    fi
  done
  return 1
}

make_venv() {
  if [ -x "$venv/bin/python" ] && "$venv/bin/python" -c 'import pip' 2>/dev/null; then return 0; fi
  python=$(find_python) || {
    install_packages python3 python3-venv
    python=$(find_python) || die "Python 3.11 or newer is needed"
  }
  say "making .venv with $python"
  rm -rf "$venv"
  "$python" -m venv "$venv"
}

pip_install() {
  "$venv/bin/python" -m pip install -qq --disable-pip-version-check --root-user-action=ignore \
    --no-deps "$@" || die "pip install $* failed"
}

packages=$(missing_packages)
# shellcheck disable=SC2086
[ -z "$packages" ] || install_packages $packages
# Only the servers of labs run these, so this machine must not start them at its next boot.
for package in $packages; do
  case $package in pacemaker | corosync | keepalived) systemctl --quiet --root=/ disable "$package" || true ;; esac
done
unpack_etcd
case $wish in test | long) unpack_other_etcds ;; esac
case $wish in long | acceptance | data | bench) install_postgres ;; esac
if [ ! -x "$venv/bin/python" ] || [ "$(cat "$stamp" 2>/dev/null)" != "$(fingerprint)" ]; then
  make_venv
  say "installing Python packages"
  pip_install --require-hashes -r "$locks/dev.txt"
  pip_install --no-build-isolation -e "$root"
  fingerprint >"$stamp"
fi
case $wish in long | acceptance | bench)
  if [ "$(cat "$stamp-long" 2>/dev/null)" != "$(fingerprint)" ]; then
    say "installing database drivers and the Python packages of the long tests"
    pip_install --require-hashes -r "$locks/long.txt"
    fingerprint >"$stamp-long"
  fi
  ;;
esac
# Servers of a lab cannot write bytecode: each of their processes would compile what has changed.
"$venv/bin/python" -m compileall -q "$root/specs" "$root/reconciler" "$root/clusterctl" || true
case $wish in guest | acceptance) sh "$root/packaging/tools/guest.sh" ;; esac
