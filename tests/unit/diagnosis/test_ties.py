"""Which change belongs to which service and error."""

import pytest

from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.package_history import Change
from nanny_ops.diagnosis.sources.service_parts import Parts, by_name
from nanny_ops.diagnosis.ties import Strength, ties

SHOP = Parts(
    products=frozenset({"shop"}),
    interpreters=frozenset({"python"}),
    libraries=frozenset({"libssl.so.3"}),
    files=("/etc/systemd/system/shop.service", "/opt/store/venv/bin/gunicorn"),
)


def change(text: str, time: int = 0) -> Change:
    """Return a change from a name and its versions: none for a file, one for a removal."""
    name, old, new = [*text.split(), "", ""][:3]
    return Change(time=time, name=name, action="upgraded" if new else "removed" if old else "changed", old=old, new=new)


def strength(text: str, line: str = "", parts: Parts = SHOP, age: int = 0) -> Strength | None:
    return next((tie.strength for tie in ties([change(text, 50)], parts, [LogLine("", line, age)], 100)), None)


@pytest.mark.parametrize(
    ("text", "line", "other"),
    [
        ("php7.4-fpm 7.4.33", "connect() to unix:/run/php/php7.4-fpm.sock failed", "/run/php/php8.2-fpm.sock failed"),
        ("libapache2-mod-php7.4 7.4.33", "Cannot load /usr/lib/apache2/modules/libphp7.4.so", "libphp8.2.so"),
        ("libnode72 12.22", "Error: libnode.so.72: cannot open shared object file", "libnode.so.108: cannot open"),
        ("libicu67 67.1", "error while loading shared libraries: libicuuc.so.67", "libicuuc.so.672"),
        ("libpq5 13 15", "/usr/lib/libpq.so.5: undefined symbol: a", "error in libpq.so.5"),
        ("openjdk-11-jre-headless 11.0", "/usr/lib/jvm/java-11-openjdk/bin/java: not found", "java-17-openjdk"),
        ("postgresql-13 13.9", "/usr/lib/postgresql/13/bin/pg_ctl: not found", "/usr/lib/postgresql/15/bin"),
        ("ruby 1:2.7 1:3.1", "cannot load /var/lib/gems/ruby/2.7.0/a", "cannot load /usr/lib/ruby/3.1.0"),
        ("python3-yaml 5.3", "No module named 'yaml'", "/usr/bin/python3: No module named 'toml'"),
        ("libdbd-mysql-perl 4.0", "Can't locate DBD/mysql.pm", "Can't locate DBD/Pg.pm"),
        ("file 5.44", "sh: 1: file: not found", "No such file or directory"),
        ("/etc/a.conf", "error in /etc/a.conf:3", "error in /etc/a.conf.d/b"),
    ],
)
def test_an_error_names_a_change_unless_it_is_older_or_only_similar(text: str, line: str, other: str) -> None:
    assert strength(text, line) >= Strength.NAMED
    assert (strength(text, other) or 0) < Strength.NAMED
    assert (strength(text, line, age=60) or 0) < Strength.NAMED


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("shop-server 1.0.1 1.0.2", Strength.OWN),
        ("shop-plugin-pay 1", Strength.OWN),
        ("python3 3.9.2 3.11.2", Strength.OWN),
        ("python3.11 3.11.2-1 3.11.2-6", Strength.SHARED),
        ("libssl3t64 3.0.1 3.0.2", Strength.SHARED),
        ("/etc/shop/shop.conf.rpmnew", Strength.OWN),
        ("/etc/default/shop", Strength.OWN),
        ("/etc/systemd/system/shop.service", Strength.OWN),
        ("/opt/store/app/settings.py", Strength.OWN),
        ("workshop 1 2", None),
        ("python3-requests 1 2", None),
        ("/etc/systemd/system/other.service", None),
    ],
)
def test_a_service_is_tied_by_package_interpreter_library_and_files(text: str, expected: Strength | None) -> None:
    assert strength(text) == expected


def test_programs_and_logs_are_known_by_their_product() -> None:
    assert strength("/etc/samba/smb.conf", parts=by_name("smbd.service")) is Strength.OWN
    assert strength("nginx-core 1.18 1.22", parts=by_name("/var/log/nginx/error.log")) is Strength.OWN


def test_a_package_that_is_back_is_not_missed() -> None:
    back = Change(time=9, name="tool-a", action="installed", new="1")
    assert ties([back, change("tool-a 1")], SHOP, [LogLine("", "tool-a failed")], 100) == []


def test_an_upgrade_comes_before_the_files_that_it_wrote_but_not_before_a_later_edit() -> None:
    for time, first in ((30, "shop"), (3000, "/etc/shop.conf")):
        assert ties([change("/etc/shop.conf", time), change("shop 1 2")], SHOP, [], 9000)[0].change.name == first


def test_a_removal_comes_first_and_a_left_file_before_further_packages() -> None:
    changes = [change(text) for text in ("shop 1 2", "shop-common 1 2", "shop1-core 1", "/etc/shop.conf.dpkg-dist")]
    assert [tie.change for tie in ties(changes, SHOP, [], 9)] == [changes[index] for index in (2, 3, 0, 1)]
