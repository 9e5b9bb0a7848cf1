"""Two profiles differ in what a target has lost, and not in what is only named or bound otherwise."""

import pytest

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Profile


def profile_of(rows: str, system: str = "a") -> Profile:
    """Return the profile of rows that are separated by semicolons; missing columns are unknown."""
    filled = [
        " ".join([*row.split(), "-", "-"][: 2 if row.split()[0] == "many" else 5]) for row in rows.split(";") if row
    ]
    parsed = profile.parse([*filled, f"end {system}"])
    assert parsed is not None
    assert len(parsed.items) + len(parsed.left_out) == len(filled)
    return parsed


WEB = "service nginx.service running; port tcp/80 0.0.0.0,:: nginx nginx.service"
PHP = "service php{0}-fpm.service running; socket /run/php/php{0}-fpm.sock listening php-fpm{0} php{0}-fpm.service"


@pytest.mark.parametrize(
    ("before", "after", "lost", "others"),
    [
        (WEB, WEB, [], []),
        (WEB, "", ["nginx.service no longer runs (also unavailable: TCP port 80)"], []),
        (WEB, "service nginx.service failed", ["nginx.service has failed (also unavailable: TCP port 80)"], []),
        (WEB, WEB.replace("80", "81"), ["TCP port 80 of nginx.service is closed; it now listens on TCP port 81"], []),
        (WEB, WEB.replace("0.0.0.0,::", "::"), [], []),
        (
            "port tcp/1883 10.0.0.5,127.0.0.1 mosquitto",
            "port tcp/1883 127.0.0.1 mosquitto",
            ["TCP port 1883 of mosquitto listened on 10.0.0.5 and 127.0.0.1 and now listens only on 127.0.0.1"],
            [],
        ),
        ("port udp/123 10.0.0.5", "port udp/123 10.0.0.6", [], []),
        ("port tcp/30 127.0.0.1", "port tcp/30 ::1", [], ["TCP port 30 listened on 127.0.0.1 and now listens on ::1"]),
        ("port tcp/80 :: nginx", "port tcp/80 :: apache2", [], ["TCP port 80 of nginx now belongs to apache2"]),
        ("port tcp/22 :: sshd ssh.service", "port tcp/22 :: systemd", [], []),
        ("port tcp/9000 :: php-fpm7.4", "port tcp/9000 :: php-fpm8.2", [], []),
        (
            PHP.format("7.4"),
            PHP.format("8.2"),
            [],
            [
                "php7.4-fpm.service was replaced by php8.2-fpm.service",
                "socket /run/php/php7.4-fpm.sock of php7.4-fpm.service was replaced by socket /run/php/php8.2-fpm.sock",
            ],
        ),
        (
            f"{PHP.format('7.4')};{PHP.format('8.2')}",
            PHP.format("8.2"),
            ["php7.4-fpm.service no longer runs (also unavailable: socket /run/php/php7.4-fpm.sock)"],
            [],
        ),
        (
            "service ntp.service running; port udp/123 :: ntpd ntp.service",
            "service ntpsec.service running; port udp/123 :: ntpd ntpsec.service",
            [],
            ["ntp.service was replaced by ntpsec.service"],
        ),
        (
            "cluster 13/main 5432; socket /run/postgresql/.s.PGSQL.5432 listening",
            "cluster 13/main down; cluster 15/main 5433; socket /run/postgresql/.s.PGSQL.5433 listening",
            ["socket /run/postgresql/.s.PGSQL.5432 is closed"],
            [
                "PostgreSQL cluster 13/main was replaced by PostgreSQL cluster 15/main",
                "PostgreSQL cluster 15/main is new, on port 5433",
            ],
        ),
        ("service old.service failed; cluster 9/main down", "service old.service failed", [], []),
        ("service cups.service on_demand; service app.service starting", "service dump.service job_failed", [], []),
        ("", "service new.service failed", ["new.service has failed"], []),
        ("timer dump.timer running", "", ["dump.timer no longer runs"], []),
        ("page http://localhost/ 200,text/html", "", [], []),
        ("page http://localhost/ 502,text/html", "page http://localhost/ 200,text/plain", [], []),
        (
            "page http://localhost/ 200,text/html",
            "page http://localhost/ none",
            ["page http://localhost/ gave status 200 with the type text/html and now gives no answer"],
            [],
        ),
        ("port tcp/80 ::", "many port", [], ["The ports are too many to be compared"]),
    ],
)
def test_compare_lists_lost_services_and_other_changes(
    before: str, after: str, lost: list[str], others: list[str]
) -> None:
    changes = profile.compare(profile_of(before), profile_of(after))
    assert [(change.text, change.lost) for change in changes] == [(text, text in lost) for text in lost + others]


def test_rows_of_a_machine_are_untrusted_and_only_a_complete_profile_counts() -> None:
    rows = ["port tcp/x :: - -", "service a\x1b running - -", 7, "service a", "other a b c d", "service a running - -"]
    assert profile.parse(rows) is None
    parsed = profile.parse([*rows, "boot a", "end x"])
    assert parsed is not None
    assert parsed.rows() == ["service a running - -", "boot a", "end x"]


def test_many_losses_are_counted() -> None:
    assert (profile.losses([]), profile.losses([*"abcdefg"])) == ("", "Lost since the patch: a; b; c; d; e and 2 more.")
