"""The health check against Debian's own servers: what it asks, what it sees of a fault, and that it does no harm."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import pytest

from nanny_ops.machine.procedure import shell, target_query
from nanny_ops.machine.procedure.health.asking import coverage
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.release import shell as release_shell
from tests.machines.server_guest import ServerGuest, server_guest

pytestmark = pytest.mark.lxc

SETUP = r"""
serve_smtp; serve_imap; serve_ssh; serve_ftp; serve_bind; serve_mariadb; serve_postgresql; serve_mqtt; serve_ldap
serve_https; serve_amqp; start redis-server memcached cron logrotate.timer fcgiwrap.socket beanstalkd
printf '#!/bin/sh\nexit 0\n' | write /usr/local/bin/dump 755
echo '0 3 * * * root /usr/local/bin/dump' >/etc/cron.d/dump
mkdir -p /opt/venv/bin /opt/venv/lib/python3.11/site-packages/shop; ln -s /usr/bin/python3 /opt/venv/bin/python
echo 'version = 3.11.2' >/opt/venv/pyvenv.cfg
printf '[Socket]\nListenStream=/run/shop.sock\nAccept=yes\n' >/etc/systemd/system/shop.socket
printf '[Service]\nExecStart=/opt/venv/bin/python -m shop\n' >/etc/systemd/system/shop@.service
systemctl daemon-reload; systemctl start shop.socket
mkdir -p /opt/busybox /opt/bash /opt/dash; busybox --install -s /opt/busybox
rm /opt/busybox/find # a system with dpkg has GNU's find
ln -s /bin/bash /opt/bash/sh; ln -s /usr/bin/gawk /opt/bash/awk
ln -s /bin/dash /opt/dash/sh; ln -s /usr/bin/mawk /opt/dash/awk
# nmbd does not start without a network.
mkdir -p /etc/systemd/system/nmbd.service.d
printf '[Unit]\nConditionPathExists=/missing\n' >/etc/systemd/system/nmbd.service.d/off.conf; serve_smb
within 120 amqp_works; within 60 dns_works; within 60 smb_works
"""
ASKED = [
    "dovecot.service (IMAP, POP3)",
    "mariadb.service (MySQL)",
    "memcached.service (memcached)",
    "mosquitto.service (MQTT handshake)",
    "named.service (DNS)",
    "nginx.service (TLS)",
    "postfix@-.service (SMTP)",
    "postgresql@15-main.service (PostgreSQL)",
    "rabbitmq-server.service (AMQP handshake)",
    "redis-server.service (Redis)",
    "slapd.service (LDAP)",
    "smbd.service (SMB)",
    "ssh.service (SSH)",
    "vsftpd.service (FTP)",
]
#: A fault, its repair, words of the finding, and its weight.
FAULTS = {
    "mail is deferred": (
        "postconf -e virtual_alias_maps=hash:/etc/postfix/missing; postfix reload",
        "postconf -X virtual_alias_maps; postfix reload",
        "SMTP on port 25 of postfix@-.service no longer accepts a",
        "lost",
    ),
    "mail has no key": (
        "postconf -e smtpd_tls_key_file=/missing; postfix reload",
        "postconf -e smtpd_tls_key_file=/etc/ssl/private/ssl-cert-snakeoil.key; postfix reload",
        "no longer starts TLS: it answers '454",
        "firm",
    ),
    "a zone does not load": (
        "chmod 600 /etc/bind/db.example.test; systemctl restart named",
        "chmod 644 /etc/bind/db.example.test; systemctl restart named; within 60 dns_works",
        "no longer serves the zone example.test: it answers 'SERVFAIL'",
        "firm",
    ),
    "Redis refuses writes": (
        "redis-cli config set min-replicas-to-write 1",
        "redis-cli config set min-replicas-to-write 0",
        "no longer accepts writes: it answers '-NOREPLICAS",
        "lost",
    ),
    "PostgreSQL rejects logins": (
        "sed -i '1i host all all all reject' /etc/postgresql/15/main/pg_hba.conf; pg_ctlcluster 15 main reload",
        "sed -i 1d /etc/postgresql/15/main/pg_hba.conf; pg_ctlcluster 15 main reload",
        "no longer lets a client begin its login: it answers 'pg_hba.conf rejects connection",
        "firm",
    ),
    "MariaDB is read-only": (
        "mariadb -e 'SET GLOBAL read_only = 1'",
        "mariadb -e 'SET GLOBAL read_only = 0'",
        "MySQL on /run/mysqld/mysqld.sock of mariadb.service no longer accepts writes",
        "lost",
    ),
    "the certificate is another": (
        "certificate /etc/ssl/site other.example.test; systemctl restart nginx",
        "certificate /etc/ssl/site $NAME; systemctl restart nginx",
        "had a certificate for guest.example.test, and now has one for other.example.test",
        "lost",
    ),
    "a timer's program is gone": (
        "mv /usr/sbin/logrotate /root",
        "mv /root/logrotate /usr/sbin",
        "logrotate.service would not start when it is called",
        "lost",
    ),
    "a socket's service is masked": (
        "ln -s /dev/null /etc/systemd/system/fcgiwrap.service; systemctl daemon-reload",
        "rm /etc/systemd/system/fcgiwrap.service; systemctl daemon-reload",
        "fcgiwrap.service would not start when it is called: its unit is masked",
        "lost",
    ),
    "the environment behind a socket is of another Python": (
        "mv /opt/venv/lib/python3.11 /opt/venv/lib/python3.10",
        "mv /opt/venv/lib/python3.10 /opt/venv/lib/python3.11",
        "shop@0.service would not start when it is called: its virtual environment",
        "lost",
    ),
    "init is gone": (
        "mv /sbin/init /root",
        "mv /root/init /sbin",
        "init runs, but would not start again: /sbin/init: its program is missing",
        "lost",
    ),
    "init is an empty file": (
        "mv /sbin/init /root; install /dev/null /sbin/init",
        "mv /root/init /sbin",
        "init runs, but would not start again: /sbin/init: its program is damaged",
        "lost",
    ),
    "a job of cron lacks its interpreter": (
        "sed -i '1s|.*|#!/usr/bin/env python2|' /usr/local/bin/dump",
        "sed -i '1s|.*|#!/bin/sh|' /usr/local/bin/dump",
        "cron:/usr/local/bin/dump would not start when it is called",
        "lost",
    ),
}


@pytest.fixture(scope="module")
def guest(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerGuest]:
    with server_guest(tmp_path_factory.mktemp("servers"), SETUP) as made:
        yield made


@contextmanager
def changed(guest: ServerGuest, change: str, repair: str) -> Iterator[None]:
    guest.sh(change)
    try:
        yield
    finally:
        guest.sh(repair)


@pytest.mark.parametrize("kind", ["lxc", "qemu"])
def test_each_server_is_asked_in_its_protocol_and_nothing_is_found(guest: ServerGuest, kind: str) -> None:
    course = guest.baseline(kind)
    assert guest.findings(course) == {}
    asked, only_running, _applications = coverage.of(course.before)
    assert asked == ASKED
    assert {"beanstalkd.service", "cron.service"} <= set(only_running)
    answers = course.before.all_answers.items()
    refused = {(name, step) for name, answer in answers for step, ended in answer.steps.items() if ended.problem}
    assert refused == {("FTP on port 21", "starts TLS"), ("MQTT on port 1883", "accepts a client without a login")}
    assert "offers dc=example,dc=test" in course.before.answers["LDAP on port 389"].steps


def test_asking_sends_no_mail_writes_nothing_and_is_not_repeated(guest: ServerGuest) -> None:
    # A line has no unit if its process has ended before the journal reads it.
    count = "journalctl --sync; journalctl -t sshd -o cat | grep -c preauth"
    course, before = guest.baseline(), int(guest.sh(count))
    for _ in range(3):
        guest.findings(course)
    assert int(guest.sh(count)) == before + 1
    assert guest.sh("redis-cli dbsize; mailq; journalctl -o cat | grep -c 'message-id=' || :") == (
        "0\nMail queue is empty\n0"
    )


@pytest.mark.parametrize("tools", ["/opt/busybox", "/opt/bash"])
def test_the_scripts_read_the_same_with_each_shell_and_awk(guest: ServerGuest, tools: str) -> None:
    """With gawk, MariaDB's socket without a service once crashed the profile."""

    def read(folder: str) -> tuple[object, ...]:
        target = replace(guest, tools=folder)
        seen = target.read()
        owners = shell.query("owners", "0", "unit=nginx.service", seconds=100, max_output=48_000)
        evidence = shell.query("evidence", "unit", "nginx.service", "0", seconds=100, max_output=17_000)
        others = [answer.output for answer in target_query.run_queries(target, [owners, evidence])]
        facts = release_shell.run_script(target, [shell.CONFIG_TESTS, release_shell.FOLDER / "facts.sh"], seconds=200)
        assert seen.served.find("socket", "/run/mysqld/mysqld.sock")
        assert "unit nginx-common" in others[0]
        lists = (seen.profile_rows, seen.units, seen.traffic, others[0].splitlines(), facts)
        zones = seen.fields("zone", 2)
        return *map(sorted, lists), seen.checks, seen.activated, zones, seen.sites, seen.databases, others[1]

    assert read(tools) == read("/opt/dash")


def test_each_fault_is_seen_and_its_repair_ends_the_finding(guest: ServerGuest) -> None:
    before = guest.baseline().before
    for name, (fault, repair, words, weight) in FAULTS.items():
        with changed(guest, fault, repair):
            found = guest.findings(Course(before))
        assert [its_weight for text, its_weight in found.items() if words in text] == [weight], (name, found)
    assert guest.findings(Course(before)) == {}


def test_permanent_error_in_the_journal_counts_only_if_it_is_new(guest: ServerGuest) -> None:
    unit = r"""
printf '#!/bin/sh\ncat /etc/worker.says\nexec sleep 999\n' | write /usr/local/bin/worker 755
printf '[Service]\nExecStart=/usr/local/bin/worker\n' >/etc/systemd/system/worker.service; systemctl daemon-reload
"""
    says = """echo "No module named '%s'" >/etc/worker.says; systemctl restart worker
within 60 sh -c 'test $(journalctl -u worker | grep -c "No module") = %d'; sleep 1"""
    with changed(guest, unit + says % ("old", 1), "systemctl stop worker"):
        before = guest.baseline().before
        guest.sh(says % ("old", 2))
        assert guest.findings(Course(before)) == {}
        guest.sh(says % ("new", 3))
        assert guest.findings(Course(before)) == {
            "worker.service logs an error that it never had: a module is missing": "weak"
        }


def test_a_server_that_hangs_is_seen_in_each_protocol(guest: ServerGuest) -> None:
    course = guest.baseline()
    signal = "for unit in %s; do systemctl kill --signal=%s $unit; done"
    units = " ".join(name.split()[0] for name in ASKED)
    with changed(guest, signal % (units, "STOP"), signal % (units, "CONT")):
        found = guest.findings(course)
    silent = {
        name for name in course.before.all_answers for text in found if text.startswith(name) and "in time" in text
    }
    assert silent == set(course.before.all_answers)
    assert found["redis-server.service is suspended: its main process has the state T"] == "firm"


def test_a_port_of_an_unknown_protocol_gets_no_byte_and_must_be_accepted(guest: ServerGuest) -> None:
    server = r"""
write /usr/local/bin/plain 755 <<'END'
#!/usr/bin/python3
import os, socket, time
server = socket.create_server(("", 7000))
while not os.path.exists("/etc/deaf"):
    with open("/root/received", "ab") as file:
        file.write(b"[%b]" % server.accept()[0].recv(9))
time.sleep(999)
END
printf '[Service]\nExecStart=/usr/local/bin/plain\n' >/etc/systemd/system/plain.service; systemctl daemon-reload
"""
    restart = "systemctl restart plain; within 60 sh -c 'ss -ltn | grep -q :7000'"
    with changed(guest, server + restart, "systemctl stop plain"):
        course = guest.baseline()
        guest.sh(restart)
        assert [guest.findings(course), guest.findings(course)] == [{}, {}]
        assert guest.sh("cat /root/received") == "[]"
        guest.sh(f"touch /etc/deaf; {restart}")
        guest.findings(course)
        assert guest.findings(course) == {
            "TCP port 7000 of plain.service is open, but no process accepts connections": "lost"
        }


def test_fail2ban_bans_nobody_and_is_not_tempted_if_it_distrusts_its_own_host(guest: ServerGuest) -> None:
    start = "serve_fail2ban 'mode = aggressive' 'maxretry = 1' 'findtime = 5' %s; sleep 6; systemctl restart fail2ban"
    for option, is_asked in (("", True), ("'ignoreself = false'", False)):
        with changed(guest, start % option + "; within 60 fail2ban-client status sshd", "systemctl stop fail2ban"):
            course = guest.baseline()
            guest.findings(course)
            assert ("SSH on port 22" in course.before.answers) is is_asked
            guest.sh("within 60 stranger_is_banned; nobody_else_is_banned; fail2ban-client unban --all")
            guest.sh(": >/var/log/fail2ban.log")
