"""When a replacement may remove a package. ``test_apt_replacement.py`` has the slow tests with the real apt-get."""

from pathlib import Path

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.safeguard

#: A release of two packages that replaces ``codec``. The file ``solved`` has the plan that apt-get would make.
SETUP = f"""
folder=$work; . "{FOLDER}/common.sh"; trap - EXIT; work=$folder; cd "$work"
eval "$(sed -n "/^awk_named=/,/^'/p" "{FOLDER}/apt.sh")"
replacements=install only_given=false security_only=false replacement=$work/replacements/app unsafe=
remembered() {{ cat solved; }}
simulated() {{ cat "$1"; }}
objection_to_removals() {{ echo "$unsafe"; }}
write_preferences() {{ :; }}
mkdir -p "$replacement"; : >only; : >pinned; : >waiting; : >plain-plan
printf 'app\\t1\\t2\\tfalse\\nweb\\t1\\t2\\tfalse\\n' >"$replacement/members"
printf 'app\\t1\\t2\\nweb\\t1\\t2\\ncoder\\t\\t2\\ncodec\\t1\\t\\n' | tee solved >"$replacement/unlimited"
"""
SAY_IF_INSTALLED = "! has_replacements || echo installed"
NO_REMOVAL, PART = "sed -i /codec/d solved", "only_given=true; echo web >only"


def run(work: Path, text: str) -> list[str]:
    return call(Path("/usr/bin"), ("versions", "apt_cause", "apt_replacement"), SETUP + text, work)


@pytest.mark.parametrize(
    ("state", "is_installed"),
    [
        ("", True),
        ("unsafe=codec", False),
        ("replacements=leave", False),
        (f"replacements=leave; {NO_REMOVAL}", True),
        (PART, False),
        (f"{PART}; {NO_REMOVAL}", False),
        (f"{PART}; replacements=named unsafe=codec", True),
        ("only_given=true; echo other >only; replacements=named", False),
        ("security_only=true", False),
        ("security_only=true; sed -i 2s/false/true/ $replacement/members", True),
        ("echo codec >pinned", False),
        ("echo codec >pinned; replacements=named", False),
        ("sed -i /web/d solved", False),
        ("sed -i '/web/s/2/1.5/' solved", False),
        ("remembered() { cat solved; return 100; }", False),
    ],
)
def test_a_replacement_is_installed_only_as_a_whole_and_with_accepted_removals(
    tmp_path: Path, state: str, is_installed: bool
) -> None:
    lines = run(tmp_path, f"{state}\ndecide_replacements; {SAY_IF_INSTALLED}")
    assert bool(lines) is is_installed


def test_all_members_of_a_waiting_replacement_are_kept_back(tmp_path: Path) -> None:
    assert run(tmp_path, "unsafe=codec; decide_replacements; cat waiting") == ["=app", "=web"]


def test_an_accepted_replacement_is_judged_again_after_another_one_was_left(tmp_path: Path) -> None:
    text = """
    mkdir replacements/lib; printf 'lib\\t1\\t2\\n' >replacements/lib/members
    remembered() { [ ! -s waiting ] && cat solved; }
    decide_replacements; cat waiting
    """
    assert run(tmp_path, text) == ["=lib", "=app", "=web"]


@pytest.mark.parametrize(
    ("state", "is_installed"),
    [("", True), ("printf 'other\\t1\\t\\n' >>solved", False), ("remembered() { return 100; }", False)],
)
def test_a_replacement_is_left_unless_the_whole_plan_removes_nothing_further(
    tmp_path: Path, state: str, is_installed: bool
) -> None:
    text = f"decide_replacements; echo tls=2 >chosen; {state}\nchoose_replacements; {SAY_IF_INSTALLED}"
    assert bool(run(tmp_path, text)) is is_installed


@pytest.mark.parametrize(
    ("state", "names"),
    [("", {"app", "web", "coder", "codec"}), ("printf 'coder\\t\\t2\\n' >plain-plan", {"app", "web", "codec"})],
)
def test_a_replacement_goes_back_with_what_it_has_removed_and_what_only_it_has_added(
    tmp_path: Path, state: str, names: set[str]
) -> None:
    groups = dict(line.split("\t") for line in run(tmp_path, f"{state}\ndecide_replacements; replaced_together"))
    assert groups.keys() == names
    assert len(set(groups.values())) == 1
