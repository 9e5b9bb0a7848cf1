"""Whole jobs in guests as community-scripts leaves them: each form of ``update``, and each kind of application."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.lab.guests.application.application import Application, Form
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import Suspect
from nanny_ops.protocol.updater import UpdaterPlan
from tests.unit.machine.procedure.updaters.test_judgement import RAW
from tests.unit.machine.procedure.updaters.test_step import PLAN, Night, whys

pytestmark = pytest.mark.process


@pytest.fixture
def night(tmp_path: Path) -> Night:
    return Night(tmp_path)


def notes(night: Night, form: Form) -> Application:
    application = Application(night.root, "notes")
    application.install("1.0", form)
    return application


def update(night: Night, name: str, text: str) -> None:
    night.write("usr/bin/update", f': {RAW}/main/ct/{name}.sh\ncd "$NANNY_ROOT"\n{text}\n')


@pytest.mark.parametrize("form", ["address", "variables"])
@pytest.mark.parametrize(("next_form", "kind"), [("variables", "community-scripts"), ("unknown", "unknown")])
def test_a_good_release_stays_however_update_rewrites_itself(
    night: Night, form: Form, next_form: Form, kind: str
) -> None:
    notes(night, form).offer("1.1", "good", next_form)
    night.write("opt/notes/dropped/file", "")
    result, report = night.run()
    assert result.outcome is Outcome.OK
    assert [one.describe(rolled_back=None) for one in report.updater_results] == ["notes 1.0 to 1.1: updated."]
    assert [one.kind for one in report.updaters or ()] == [kind]


@pytest.mark.parametrize("form", ["address", "variables"])
def test_a_harmful_release_is_rolled_back_with_each_form(night: Night, form: Form) -> None:
    notes(night, form).offer("1.1", "breaks")
    result, report = night.run()
    assert result.outcome is Outcome.ROLLED_BACK
    assert report.suspects == [Suspect(name="app:notes", version="1.1", why="updater")]


@pytest.mark.parametrize(
    ("is_linked", "results", "version"), [(False, {"update": "unfit"}, "1.0"), (True, {"notes": "unproven"}, "1.1")]
)
def test_an_unknown_form_is_named_and_runs_only_once_it_is_linked(
    night: Night, is_linked: bool, results: dict[str, str], version: str
) -> None:
    application = notes(night, "unknown")
    application.offer("1.1", "good", "unknown")
    if is_linked:
        (night.root / "etc/nanny-ops/update.d").mkdir(parents=True)
        (night.root / "etc/nanny-ops/update.d/notes").symlink_to(night.root / "usr/bin/update")
    assert whys(night.run()[1]) == results
    assert application.version() == version


def test_an_update_without_any_version_is_the_first_suspect(night: Night) -> None:
    update(night, "notes", "mkdir -p opt/notes; touch opt/notes/fault; echo Done")
    assert night.run()[1].suspects == [Suspect(name="app:notes", why="updater")]


@pytest.mark.parametrize(
    ("name", "file", "text", "headline"),
    [
        ("n8n", "usr/lib/node_modules/n8n/package.json", '{\n  "version": "1.0"\n}', "n8n 1.0 to 1.1"),
        (
            "pihole",
            "etc/pihole/versions",
            "CORE_VERSION=6\nWEB_VERSION=1.0\nFTL_VERSION=7",
            "pihole 6/1.0/7 to 6/1.1/7",
        ),
        ("emby", "packages", "package\temby-server\t1.0\tinstalled\n", "emby 1.0 to 1.1"),
    ],
)
def test_without_a_version_file_the_installer_tells(
    night: Night, name: str, file: str, text: str, headline: str
) -> None:
    night.write(file, text)
    night.write("bin/apt-cache", "#!/bin/sh\n")
    update(night, name, f"sed -i s/1.0/1.1/ {file}; echo Done")
    assert [one.headline() for one in night.run()[1].updater_results] == [headline]


@pytest.mark.parametrize(
    ("protect", "offered", "text", "why"),
    [
        ("none", "1.41", "", "only_packages"),
        ("none", "1.2", "", "no_snapshot"),
        ("require-snapshot", "1.41", "echo Done", "only_packages"),
        ("require-snapshot", "1.41", "exit 113", "only_packages"),
    ],
)
def test_an_application_from_a_repository_needs_no_updater(
    tmp_path: Path, protect: str, offered: str, text: str, why: str
) -> None:
    night = Night(tmp_path, replace(PLAN, protect=protect))
    night.write("packages", "package\tplexmediaserver\t1.41\tinstalled\n")
    night.write("bin/apt-cache", f'#!/bin/sh\necho "$2 | {offered} | https://example.org public/main amd64 Packages"\n')
    update(night, "plex", text)
    assert whys(night.run()[1]) == {"plex": why}


@pytest.mark.parametrize(
    "more", ["", "read answer", "case $- in *i*) exec sh ;; esac", "export own=/none PHS_SILENT=0"]
)
def test_an_updater_has_the_variables_of_a_login_and_not_its_banner(night: Night, more: str) -> None:
    night.write("etc/passwd", "root:x:0:0::/root:/bin/bash\n")
    night.write("etc/environment", 'CHANNEL="long term"\n')
    night.write("root/.profile", f'echo Debian 13.1\nPATH="$HOME/.tools:$PATH"\n{more}\n')
    night.write("root/.tools/builder", "#!/bin/sh\necho builder 2.5 >&2\n")
    night.own("wiki", 'builder && echo "$CHANNEL $PHS_SILENT" >seen')
    night.own("wiki.version", "builder")
    assert [one.headline() for one in night.run()[1].updater_results] == ["wiki 2.5"]
    assert (night.root / "seen").read_text() == "long term 1\n"


def test_the_same_refusal_needs_attention_once(tmp_path: Path) -> None:
    told, attention = [], []
    for number, words in enumerate(["Use the web page of 1.0", "Use the web page of 1.1", "It is not installed"]):
        (tmp_path / str(number)).mkdir()
        night = Night(tmp_path / str(number), job={"updaters": UpdaterPlan(run=True, told=told)})
        update(night, "adguard", f"echo '[ERROR] {words}'")
        (result,) = night.run()[1].updater_results
        told = [result.obstacle_id()]
        attention.append(result.needs_attention)
    assert attention == [True, False, True]


def test_a_file_with_neither_interpreter_nor_executable_bit_is_reported(night: Night) -> None:
    night.write("etc/nanny-ops/update.d/pihole", "pihole -up\n").chmod(0o644)
    assert whys(night.run()[1]) == {"pihole": "unfit"}


@pytest.mark.parametrize("marker", ["", "1.0"])
def test_finishing_a_half_done_update_counts_as_an_update(night: Night, marker: str) -> None:
    night.write("root/.wiki", "1.1\n")
    night.write("root/.wiki.pending", marker)
    update(night, "wiki", "rm root/.wiki.pending; echo Done")
    _, report = night.run()
    assert [one.describe(rolled_back=None) for one in report.updater_results] == ["wiki 1.1: updated."]
