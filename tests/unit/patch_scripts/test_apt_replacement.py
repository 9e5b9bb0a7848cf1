"""A release that replaces packages is planned as a whole or not at all. The real apt-get solves, and only simulates."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.test_apt_plan import on_system

pytestmark = pytest.mark.process

RUN = """
root=$work database=$work replacements=install simulated_all=false
automatic() { cat auto; }
mkdir -p proc/1/fd info; touch auto proc/1/maps replacing untested
STATE
write_configuration; read_versions; find_replacements; limited_plan >&2
awk -F '\\t' '{ print ($2 == "" ? "+" : $3 == "" ? "-" : "") $1 }' plan | sort | join ' '; echo
of_replacements waits
"""
INSTALLED = {"media": "Depends: media-web, codec7", "media-web": "", "codec7": "", "tls": ""}
OFFERED = {"media": "Depends: media-web, coder", "media-web": "", "tls": ""}
OFFERED["coder"] = "Conflicts: codec7\nReplaces: codec7"
NO_SUCCESSOR = OFFERED | {"coder": "Conflicts: codec7"}
WHOLE = "+coder -codec7 media media-web tls"
HOLD = "sed -i '/^Package: {}$/,/^$/s/install ok/hold ok/' installed"
AUTOMATIC = "echo codec7 >auto; printf '%s\\n' /proc /lib/codec /lib/systemd/system/codec@.service >info/codec7.list"


def plan(work: Path, state: str, installed: dict[str, str], offered: dict[str, str]) -> tuple[str, str]:
    """Return the steps of the plan, and the objections."""
    steps, *objections = on_system(work, installed, offered, RUN.replace("STATE", state))
    return steps, "".join(objections)


@pytest.mark.parametrize(
    ("state", "steps"),
    [
        ("", WHOLE),
        ("replacements=", "media-web tls"),
        ("autoremove=true view_lost=true", WHOLE),
        ("echo tls >exclude", "+coder -codec7 media media-web"),
        *((f"echo {name} >exclude", "tls") for name in ("media", "media-web", "coder", "codec7")),
        *((HOLD.format(name), "tls") for name in ("media", "codec7")),
        ("printf 'coder\\t2\\tnot found\\n' >barred", "tls"),
        ("only_given=true; echo tls >only", "tls"),
        ("security_only=true fixes=,tls", "tls"),
        ("security_only=true fixes=,media-web", "+coder -codec7 media media-web"),
        ("limited=true; printf '%s=2\\n' media-web tls >tested", "tls"),
        ("limited=true; printf '%s=2\\n' media media-web coder tls >tested", WHOLE),
    ],
)
def test_the_limits_of_a_run_never_divide_a_release(tmp_path: Path, state: str, steps: str) -> None:
    assert plan(tmp_path, state, INSTALLED, OFFERED) == (steps, "")


@pytest.mark.parametrize(
    ("state", "why"),
    [
        ("", "installed by hand"),
        (f"{AUTOMATIC}; replacements=leave", "no snapshot or backup"),
        (f"{AUTOMATIC}; echo '0-1 r-xp 0 0:0 1  /usr/lib/codec' >proc/1/maps", "a running program"),
        (f"{AUTOMATIC}; printf 'sh\\0/lib/codec\\0' >proc/1/cmdline", "a running program"),
        (f"{AUTOMATIC}; ln -s /lib/codec proc/1/fd/3", "a running program"),
        (f"{AUTOMATIC}; echo 0::/system.slice/codec@a.service >proc/1/cgroup", "a running program"),
        (f"{AUTOMATIC}; rm proc/1/maps", "may be in use"),
        (f"{AUTOMATIC}; view_lost=true", "repository"),
        (f"{AUTOMATIC}; only_given=true; printf 'tls\\nmedia-web\\n' >only", "a part of the release"),
    ],
)
def test_an_unsafe_removal_leaves_only_its_release(tmp_path: Path, state: str, why: str) -> None:
    steps, objection = plan(tmp_path, state, INSTALLED, NO_SUCCESSOR)
    assert steps == "tls"
    assert why in objection


@pytest.mark.parametrize(
    "state",
    [f"{AUTOMATIC}; ln -s /proc proc/1/fd/3", "replacements=named only_given=true; printf 'media\\ntls\\n' >only"],
)
def test_a_package_without_successor_goes_if_unused_or_on_order(tmp_path: Path, state: str) -> None:
    assert plan(tmp_path, state, INSTALLED, NO_SUCCESSOR) == (WHOLE, "")


def test_a_database_waits_with_its_source_while_another_release_is_installed(tmp_path: Path) -> None:
    installed = {"wiki": "Depends: postgresql-15", "themes": "Source: wiki", "postgresql-15": ""}
    offered = {"wiki": "Depends: postgresql-17", "themes": "Source: wiki"}
    offered["postgresql-17"] = "Conflicts: postgresql-15\nReplaces: postgresql-15"
    steps, objection = plan(tmp_path, "", INSTALLED | installed, OFFERED | offered)
    assert steps == WHOLE
    assert "database" in objection


@pytest.mark.parametrize(("name", "more"), [("libz1t64", "Replaces: libz1"), ("libz2", "")])
def test_two_programs_move_to_a_renamed_library(tmp_path: Path, name: str, more: str) -> None:
    installed = {"one": "Depends: libz1", "two": "Depends: libz1", "libz1": ""}
    offered = {"one": f"Depends: {name}", "two": f"Depends: {name}", name: f"Breaks: libz1 (<< 2)\n{more}"}
    assert plan(tmp_path, "", installed, offered) == (f"+{name} -libz1 one two", "")


def test_a_transitional_package_needs_no_way_back(tmp_path: Path) -> None:
    offered = {"old": "Depends: new", "new": "Breaks: old (<< 2)\nReplaces: old (<< 2)"}
    assert plan(tmp_path, "replacements=leave", {"old": ""}, offered) == ("+new old", "")


def test_no_order_removes_an_essential_package(tmp_path: Path) -> None:
    steps, _ = plan(tmp_path, "replacements=named", INSTALLED | {"codec7": "Essential: yes"}, OFFERED)
    assert "-codec7" not in steps


@pytest.mark.parametrize(
    ("old", "new", "steps"),
    [
        ("", "Breaks: x264 (<< 2)\nReplaces: x264 (<< 2)", ""),
        ("", "Conflicts: x264\nReplaces: other (<< 2), x264", "-x264 app"),
        ("", "Conflicts: x264\nDepends: x265", ""),
        ("Depends: x264", "Conflicts: x264\nDepends: x265", "+x265 -x264 app"),
    ],
)
def test_a_moved_file_or_a_similar_name_alone_makes_no_successor(
    tmp_path: Path, old: str, new: str, steps: str
) -> None:
    assert plan(tmp_path, "", {"app": old, "x264": ""}, {"app": new, "x265": ""})[0] == steps


BLOCKED = {"media": "Depends: media-web, media-codec (>= 2)", "media-web": "", "media-codec": "", "tls": ""}


@pytest.mark.parametrize(
    ("state", "steps"),
    [
        ("sed -i '/^Package: media-codec$/,/^$/d' Packages", "tls"),
        (HOLD.format("media-codec"), "tls"),
        ("echo media-codec >exclude", "tls"),
        ("limited=true; printf '%s=2\\n' media media-web tls >tested", "tls"),
        ("echo media-codec >exclude; replacements=", "media-web tls"),
        ("echo media-codec >exclude; fixes=,media-web", "media-web tls"),
        ("echo media-codec >exclude; sed -i 's/ 2/ 1-1/' Packages", "media-web tls"),
        (HOLD.format("media"), "media-codec media-web tls"),
    ],
)
def test_a_new_release_waits_as_a_whole_for_a_dependency(tmp_path: Path, state: str, steps: str) -> None:
    own_version = "sed -i '/^Package: media-codec$/,/^$/s/^Version: 2/Version: 7/' Packages"
    assert plan(tmp_path, f"{own_version}; {state}", dict.fromkeys(BLOCKED, ""), BLOCKED) == (steps, "")


def test_a_recommendation_that_cannot_be_met_blocks_no_release(tmp_path: Path) -> None:
    installed = INSTALLED | {"media": "Recommends: codec7"}
    offered = {"media": "Recommends: codec7 (>= 2)", "media-web": ""}
    assert plan(tmp_path, "", installed, offered) == ("media media-web", "")
