"""The closed list of arguments has all that an order produces, and nothing that could become code."""

import pytest

from nanny_ops.machine.trust.shipped_script import FLAGS, LISTS, VALUES, is_known
from nanny_ops.protocol.patch import PatchRecord, script_argv
from nanny_ops.protocol.patch_order import VersionLimit

FULL = PatchRecord(
    id="op-1",
    agent_id="a1",
    mode="dry-run",
    script_id="apt-1",
    script_url="",
    exclude=["linux-image-*", "libc6:i386", "php8.?-fpm"],
    only=["g++", "libstdc++6", "NetworkManager.x86_64"],
    security_only=True,
    restart_services=True,
    restart_except=["postgresql@*"],
    restart_also=["postgresql@15-main.service", r"wg-quick@wg\x2d0.service"],
    known_inventory="ab" * 32,
    fixes=["openssl"],
    dist_upgrade=True,
    autoremove=True,
    repair=True,
    conffiles="hold-back",
    lock_timeout_seconds=0,
    limit=VersionLimit(versions=["bind9=1:9.18.33-1~deb12u2+b1", "vim=2:9.1^git1-3.fc41", "a=1_p2-r0"], untested=["*"]),
)


def test_each_argument_of_an_order_is_known() -> None:
    argv = [*script_argv(FULL, ["--verbose"]), "--release=13"]
    assert [argument for argument in argv if not is_known(argument)] == []
    assert {argument.partition("=")[0] for argument in argv} == {*FLAGS, *VALUES, *LISTS}
    assert all(map(is_known, VersionLimit().argv()))


@pytest.mark.parametrize("argument", ["", "nginx", "--exclude", "-o", "--download-only", "--dry-run=no", "--x=y", "--"])
def test_another_word_is_not_known(argument: str) -> None:
    assert not is_known(argument)


@pytest.mark.parametrize("option", [*VALUES, *LISTS])
def test_no_value_can_become_an_option_a_file_or_a_command(option: str) -> None:
    values = [
        "-oa=b",
        "a,-oa=b",
        "./a.deb",
        "a=/tmp/a",
        "a b",
        "a\nb",
        "a\n",
        "$(id)",
        "`id`",
        "a;id",
        'a"',
        "a'",
        "a\\",
    ]
    assert [value for value in values if is_known(f"{option}={value}")] == []
