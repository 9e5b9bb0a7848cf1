"""A script's text tells where its application's versions are, or nothing."""

import pytest

from nanny_ops.control.updaters.community_script import Reading, Source, read

NOTES = Source(name="notes", host="github.com", repository="example/notes")


def script(*lines: str, head: str = "") -> str:
    body = "".join(f"  {line}\n" for line in lines)
    return f"{head}\nfunction update_script() {{\n  header_info\n{body}  exit\n}}\n\nstart\n"


def checked(call: str) -> tuple[str, ...]:
    return f"if {call}; then", "  deploy", "fi"


@pytest.mark.parametrize("ending", ["\n", "\r\n"])
def test_the_usual_call_names_the_repository(ending: str) -> None:
    text = script(*checked('check_for_gh_release "Notes" "example/notes"')).replace("\n", ending)
    assert read("notes", text).sources == [NOTES]


@pytest.mark.parametrize(
    ("head", "pin"), [("", "v2.1"), ('RELEASE="v2.1"', "${RELEASE}"), ('RELEASE="${RELEASE:-2.1}"', "$RELEASE")]
)
def test_a_pinned_version_is_the_newest(head: str, pin: str) -> None:
    text = script(*checked(f'check_for_gh_release "notes" "example/notes" "{pin}" "it was tested"'), head=head)
    assert read("notes", text).sources[0].pin == "2.1"


def test_the_application_comes_before_its_parts() -> None:
    parts = checked('check_for_gh_release "runtime" "other/runtime"')
    text = script(*parts, *checked('check_for_gh_release "notes" "example/notes"'))
    assert [source.name for source in read("notes", text).sources] == ["notes", "runtime"]


def test_the_only_work_may_have_another_name() -> None:
    assert read("jotter", script(*checked('check_for_gh_release "notes" "example/notes"'))).sources == [NOTES]


@pytest.mark.parametrize(
    ("debian", "reading"),
    [
        ('check_for_gh_release "notes" "example/notes"', Reading(sources=[NOTES])),
        ("apt upgrade", Reading(only_packages=True)),
        ("pip install notes", Reading()),
    ],
)
def test_a_script_for_two_systems_is_read_in_both_parts(debian: str, reading: Reading) -> None:
    head = f"update_deb_based() {{\n  {debian}\n}}\nupdate_alpine() {{\n  apk -U upgrade\n}}"
    assert read("notes", script("run_os_update", head=head)) == reading


def test_an_updater_that_only_upgrades_packages() -> None:
    assert read("notes", script("$STD apt update", "$STD apt -y upgrade", 'msg_ok "Done"')).only_packages


@pytest.mark.parametrize(
    "lines",
    [
        ("$STD apt -y upgrade", *checked('check_for_gh_release "web-interface" "other/web-interface"')),
        ("$STD apt -y upgrade", "$STD pip install -U notes"),
        ("$STD apt -y upgrade && ./update.sh",),
        checked('check_for_gh_release "notes" "example/notes" "$(cat /tmp/version)"'),
        checked('check_for_gh_release "notes" "example/notes" "" "" "web-"'),
        checked('check_for_gh_release "notes" "example/notes" $PIN'),
        checked('check_for_gh_release "notes" "../../other"'),
        checked('check_for_gl_release "notes" "example/notes"'),
        ('#if check_for_gh_release "notes" "example/notes"; then',),
    ],
)
def test_any_other_form_says_nothing(lines: tuple[str, ...]) -> None:
    assert read("notes", script(*lines)) == Reading()
