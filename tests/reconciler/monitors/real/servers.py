"""Starts each server in a box, with the account `monitor`."""

import hashlib
import signal

import pytest

from reconciler.probe.protocols.clamav import TEST_FILE
from tests.reconciler.monitors.real.box import PASSWORD, Box
from tests.support.monitors.watch import Spec, Watch

AS_POSTGRES = "setpriv --reuid postgres --regid postgres --clear-groups"
PSQL = "psql -qh /srv/pg -U postgres"
MARIADB = "mariadb --no-defaults -S /srv/my/3306.sock"


def account(watch: Watch, password: str = PASSWORD) -> Spec:
    return {"user": "monitor", "password": watch.secret(password)}


async def hangs_and_dies(box: Box, watch: Watch, *specs: Spec) -> None:
    """See each monitor restart its server when that is halted, and when it is gone."""
    box.signal(signal.SIGSTOP)
    for spec in specs:
        await watch.comes_to(spec, "timeout", "restart", timeout="1s")
    box.signal(signal.SIGCONT)
    await watch.comes_to(specs[0], "ok", "none")
    box.signal(signal.SIGKILL)
    for spec in specs:
        await watch.comes_to(spec, "down", "restart")


def postgresql(box: Box) -> None:
    box.needs("initdb")
    pytest.importorskip("pg8000")
    box.run(f"""
install -d -o postgres pg; install -o postgres -m 600 key pg/key
{AS_POSTGRES} initdb -N -D pg/d --auth-local trust --auth-host scram-sha-256 -E UTF8 --wal-segsize 1
cat >pg/d/postgresql.conf <<END
unix_socket_directories = '/srv/pg'
shared_buffers = 8MB
ssl = on
ssl_cert_file = '/srv/crt'
ssl_key_file = '/srv/pg/key'
END
{AS_POSTGRES} pg_ctl -D pg/d -w start
{PSQL} -c "CREATE USER monitor PASSWORD '{PASSWORD}' IN ROLE pg_monitor"
{PSQL} -c 'CREATE DATABASE shop OWNER monitor'
""")


def mariadb(box: Box, port: int = 3306, more: str = "--log-bin") -> None:
    box.needs("mariadbd")
    pytest.importorskip("pymysql")
    options = f"--no-defaults --user=mysql --datadir=/srv/my/{port} --innodb-log-file-size=4M"
    client = f"mariadb --no-defaults -S /srv/my/{port}.sock"
    box.run(f"""
install -d -o mysql my
mariadb-install-db {options} --skip-test-db --skip-name-resolve >/dev/null
mariadbd {options} --socket=/srv/my/{port}.sock --port={port} --server-id={port} {more} \\
  --ssl-cert=/srv/crt --ssl-key=/srv/key --skip-name-resolve &
until {client} -e 'DO 1' 2>/dev/null; do sleep 0.2; done
{client} -e "SET sql_log_bin = 0; CREATE DATABASE shop;
  CREATE USER monitor IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON shop.* TO monitor;
  GRANT REPLICA MONITOR, REPLICATION SLAVE, READ_ONLY ADMIN, PROCESS ON *.* TO monitor"
""")


def dovecot(box: Box) -> None:
    box.needs("dovecot")
    box.run(f"""
install -d -o nobody mail
cat >dovecot.conf <<END
protocols = imap pop3
listen = 127.0.0.1
state_dir = /srv/dovecot
log_path = /srv/log
ssl_cert = </srv/crt
ssl_key = </srv/key
auth_mechanisms = plain login apop
auth_failure_delay = 0
auth_verbose = yes
login_trusted_networks = 127.0.0.1
mail_location = maildir:/srv/mail
passdb {{
  driver = static
  args = password={PASSWORD}
}}
userdb {{
  driver = static
  args = uid=nobody gid=nogroup home=/srv/mail
}}
service auth {{
  unix_listener auth-client {{
    mode = 0666
  }}
}}
END
dovecot -c dovecot.conf
""")


def postfix(box: Box) -> None:
    """Logins are checked by Dovecot, which must run."""
    box.needs("postfix")
    box.run("""
mkdir pf queue
cat >pf/main.cf <<END
compatibility_level = 3.6
myhostname = mail.example.org
queue_directory = /srv/queue
data_directory = /srv/postfix
inet_protocols = ipv4
alias_maps =
smtpd_peername_lookup = no
smtpd_tls_security_level = may
smtpd_tls_chain_files = /srv/key, /srv/crt
smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_sasl_path = /run/dovecot/auth-client
END
cat >pf/master.cf <<END
25 inet n - n - - smtpd
465 inet n - n - - smtpd -o smtpd_tls_wrappermode=yes
tlsmgr unix - - n - 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
proxymap unix - - n - - proxymap
anvil unix - - n - 1 anvil
END
install -d -o postfix postfix queue/private queue/public; mkdir queue/pid
/usr/lib/postfix/sbin/master -c /srv/pf -w
""")


def vsftpd(box: Box) -> None:
    """The user is `anonymous`, and must give the password."""
    box.needs("vsftpd")
    box.run(f"""
mkdir ftp empty; install -d -o daemon ftp/in; echo {PASSWORD} >ftp.passwords
printf '%s\\n' listen=YES seccomp_sandbox=NO isolate=NO isolate_network=NO ftp_username=daemon \\
  anonymous_enable=YES anon_root=/srv/ftp secure_chroot_dir=/srv/empty write_enable=YES \\
  anon_upload_enable=YES anon_other_write_enable=YES secure_email_list_enable=YES \\
  email_password_file=/srv/ftp.passwords ssl_enable=YES allow_anon_ssl=YES ssl_ciphers=HIGH \\
  rsa_cert_file=/srv/crt rsa_private_key_file=/srv/key >ftp.conf
(cat ftp.conf; echo listen_port=990; echo implicit_ssl=YES) >ftps.conf
vsftpd /srv/ftp.conf & vsftpd /srv/ftps.conf &
""")


def slapd(box: Box) -> None:
    box.needs("slapd")
    box.run(f"""
mkdir ldap
cat >slapd.conf <<END
include /etc/ldap/schema/core.schema
moduleload /usr/lib/ldap/back_mdb
TLSCertificateFile /srv/crt
TLSCertificateKeyFile /srv/key
database mdb
suffix o=shop
rootdn cn=monitor,o=shop
rootpw {PASSWORD}
directory /srv/ldap
END
printf 'dn: o=shop\\nobjectClass: organization\\no: shop\\n' | slapadd -f slapd.conf
slapd -f /srv/slapd.conf -h 'ldap://127.0.0.1 ldaps://127.0.0.1'
""")


def bind(box: Box) -> None:
    box.needs("named")
    many = "".join(f"many A 10.0.0.{number}\n" for number in range(100))
    head = "$TTL 60\n@ SOA www root 1 60 60 60 60\n@ NS www\n@ MX 10 www\n"
    box.write("zone", f"{head}www A 10.77.2.100\nalias CNAME www\n{many}")
    box.run("""
cat >named.conf <<END
options { directory "/srv"; recursion no; dnssec-validation no; notify no; };
controls { };
zone "shop.test" { type primary; file "zone"; };
zone "lost.test" { type primary; file "missing"; };
END
named -g -n 1 -c /srv/named.conf &
""")


def clamd(box: Box, *, knows_test_file: bool = True) -> None:
    box.needs("clamd")
    digest = hashlib.sha256(TEST_FILE if knows_test_file else b"").hexdigest()
    box.run(f"""
mkdir -p clam; echo {digest}:68:Eicar-Test >clam/own.hsb
printf '%s\\n' 'DatabaseDirectory /srv/clam' 'LocalSocket /srv/clamd.sock' 'TCPSocket 3310' \\
  'TCPAddr 127.0.0.1' 'TemporaryDirectory /srv' 'Foreground yes' >clamd.conf
clamd -c clamd.conf &
""")


def freeradius(box: Box) -> None:
    box.needs("freeradius")
    box.run(f"""
cat >radiusd.conf <<END
libdir = /usr/lib/freeradius
security {{
  status_server = yes
}}
client here {{
  ipaddr = 127.0.0.1
  secret = shared-secret
  require_message_authenticator = yes
}}
modules {{
  pap {{
  }}
}}
server default {{
  listen {{
    type = auth
    ipaddr = 127.0.0.1
    port = 1812
  }}
  authorize {{
    update control {{
      &Cleartext-Password := "{PASSWORD}"
    }}
    pap
  }}
  authenticate {{
    pap
  }}
}}
END
freeradius -f -l stdout -d /srv &
""")


def ganesha(box: Box) -> None:
    box.needs("ganesha.nfsd")
    box.run("""
echo 'NFS_CORE_PARAM { Protocols = 4; Enable_RQUOTA = false; Enable_UDP = false; }
NFSv4 { Graceless = true; RecoveryRoot = "/srv/nfs"; }' >ganesha.conf
ganesha.nfsd -F -f /srv/ganesha.conf -L STDOUT -p /srv/ganesha.pid &
""")
