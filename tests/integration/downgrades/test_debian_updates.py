"""Debian's security updates go back in an unprivileged container, one source at a time, and the data stays.

A source for which Debian has no update since its last point release gets its own files under a higher version.
"""

import pytest

from benchmarks._downgrades.guest import DEADLINE, SOURCES, Guest, unprivileged_guest
from tests.integration.downgrades.saved import back_to, notes_in
from tests.support.containers import need_real_containers

pytestmark = [pytest.mark.lxc, pytest.mark.timeout(DEADLINE)]

PACKAGES = [name for names in SOURCES.values() for name in names]
#: What must be as before the update once all sources are back. The image lacks documentation that updates bring.
STATE = """apt-mark showauto; dpkg-divert --list | sort; dpkg-statoverride --list | sort
getcap /usr/bin/ping /usr/sbin/nginx
dpkg --listfiles "$@" | grep ^/ | grep -v -E '^/usr/share/(doc|man|locale)' | sort -u >/root/paths
xargs -a /root/paths -d '\\n' sh -c 'find "$@" -maxdepth 0 -printf "%p %M %u %g %l\\n" -type f -exec md5sum {} +' sh
"""


def versions(guest: Guest) -> dict[str, str]:
    return dict(line.split() for line in guest.sh("dpkg-query -W -f '${Package} ${Version}\\n'").splitlines())


def check_clients(guest: Guest, written: list[str]) -> None:
    assert guest.sh("read_notes").split() == written
    # Only its capability lets ping open a socket.
    guest.sh("echo 0 0 >/proc/sys/net/ipv4/ping_group_range; runuser -u nobody -- ping -c 1 127.0.0.1")
    assert guest.sh("runuser -u www-data -- sudo id -u") == "0"
    assert guest.sh("dpkg --audit") == ""


def test_each_source_goes_back_alone_with_the_data_kept_and_the_next_update_works() -> None:
    need_real_containers()
    with unprivileged_guest() as guest:
        assert guest.sh("cat /proc/self/uid_map").split() == ["0", "100000", "65536"]
        guest.sh("echo 'www-data ALL=NOPASSWD: /usr/bin/id' >>/etc/sudoers; apt-mark auto libpq5 nginx-common")
        guest.sh("setcap cap_net_bind_service=ep /usr/sbin/nginx")  # no script of the package sets this one
        guest.sh('offer_each "$@"; publish; rm -r /srv/debian', *SOURCES)
        old, state = versions(guest), guest.sh(STATE, *PACKAGES)

        saved = notes_in(guest.patch("--save-packages"), "saved")
        assert {note["name"]: note["origin"] for note in saved} == dict.fromkeys(PACKAGES, "distribution")
        expected, written = versions(guest), []
        assert all(expected[name] != old[name] for name in PACKAGES)

        for source, names in SOURCES.items():
            guest.sh(f"write_note {source}")
            written.append(source)
            if source == "sudo":  # a failed service is started, though no package does that
                guest.sh("systemctl kill -s KILL nginx; until systemctl -q is-failed nginx; do sleep 0.2; done")
            option = back_to([note for note in saved if note["source"] == source])
            output = guest.patch(option, *(["--restart-also=nginx.service"] if source == "sudo" else []))
            expected |= {name: old[name] for name in names}
            assert versions(guest) == expected
            check_clients(guest, written)
            if source == "openssl":
                assert "nginx.service" in [note["name"] for note in notes_in(output, "restarted")]
        assert guest.sh(STATE, *PACKAGES).splitlines() == state.splitlines()

        guest.sh("raise iputils; publish; apt-get update; unattended-upgrade")
        assert [name for name, version in versions(guest).items() if version != old[name]] == ["iputils-ping"]

        guest.sh("raise nginx; publish")
        guest.patch("--save-packages")
        assert {name for name, version in versions(guest).items() if version != old[name]} == set(PACKAGES)
        check_clients(guest, written)
