"""How an updater is recognised, what binds it, and what its words and its traces mean."""

import pytest

from nanny_ops.machine.procedure.health import updater_suspects
from nanny_ops.machine.procedure.job_facts import UpdaterRun
from nanny_ops.machine.procedure.updaters import community, holds, judgement, survey, transcript
from nanny_ops.machine.procedure.updaters.launch import Ended
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage, Suspect

RAW = "https://raw.githubusercontent.com/community-scripts/ProxmoxVE"
UPDATE = f"update\t\tcurl {RAW}/main/ct/wiki.sh\n"
BANNER = f"curl: (22) error: 404\nFailed to download {RAW}/main/ct/headers/wiki\n"
OLD, NEW = f"{UPDATE}version\t.wiki\t1.0\n", f"{UPDATE}version\t.wiki\t1.1\n"
OWN = "own\t/etc/nanny-ops/update.d/wiki\t\ntold\t/etc/nanny-ops/update.d/wiki\twiki.version\t0\t1.0\t\n"


def judged(before: str, after: str, output: str, code: int = 0) -> UpdaterRun:
    evidence = judgement.Evidence(
        name="wiki",
        before=survey.parse(before),
        after=survey.parse(after),
        ended=Ended(code, transcript.lines_of(output.encode())),
        holds=holds.of([], [], {}),
        is_wanted=False,
    )
    return judgement.judge(evidence)


@pytest.mark.parametrize(
    ("address", "name"),
    [
        (f"{RAW}/main/ct/wiki.sh", "wiki"),
        (f"{RAW}/raw/main/ct/alpine-it-tools.sh", "alpine-it-tools"),
        (f"{RAW}/refs/heads/main/ct/2fauth.sh", "2fauth"),
        ("https://github.com/community-scripts/ProxmoxVE/raw/main/ct/Wiki.sh", "wiki"),
        ("https://github.com/tteck/Proxmox/raw/main/ct/wiki.sh", "wiki"),
        ("https://example.org/somebody/else/ct/wiki.sh", ""),
    ],
)
def test_each_form_of_update_gives_its_name(address: str, name: str) -> None:
    assert community.name_in(f'. /etc/profile.d/proxy.sh; bash -c "$(wget -qLO - {address})"') == name


@pytest.mark.parametrize(
    ("settings", "name"),
    [
        (f"APP='wiki'; BASE={RAW}/main", "wiki"),
        (f'SLUG=wiki\nAPP="$SLUG"\nexport BASE="${{BASE:-{RAW}/main}}"', "wiki"),
        (f"APP=$(hostname)\nBASE={RAW}/main", ""),
        ("APP=wiki\nBASE=https://example.org/fork", ""),
    ],
)
def test_an_address_may_be_built_from_any_variables(settings: str, name: str) -> None:
    assert community.name_in(f'{settings}\ncurl "${{BASE}}/ct/$APP.sh" | bash') == name


def test_the_update_of_an_add_on_is_listed_and_never_run() -> None:
    assert not survey.parse(f"update\t\tcurl {RAW}/main/tools/addon/dockge.sh\n").found["dockge"].is_fit


def test_only_files_that_look_like_a_version_leave_the_node() -> None:
    files = [("Wiki_version.txt", "v0.9"), (".wiki", "3f2a9c1"), (".ffmpeg", "n7"), (".parser", "v2.1.0-rc1")]
    files += [(".vault-token", "1.2345"), (".admin", "hunter2"), (".pin", "1234"), (".pgpass", "db:5432:a:b")]
    found = community.version_files("wiki", files)
    assert {file.name: file.version for file in found} == {"parser": "v2.1.0-rc1", "wiki": "3f2a9c1"}
    assert community.version_of("alpine-wiki", found) == "3f2a9c1"
    assert community.version_of("other", found) == ""


@pytest.mark.parametrize(
    ("before", "after", "output", "code", "why", "is_half_done"),
    [
        (OLD, OLD, "", 0, "download_failed", False),
        (OLD, OLD, "curl: (22) error: 404\n ✔️ No update available: wiki", 0, "current", False),
        (OLD, OLD, "curl: (22) error: 429\nbash: start: command not found", 0, "rate_limit", False),
        (OLD, OLD, " ✖️ cannot resolve api.github.com\n ✔️ No update available: part", 0, "download_failed", False),
        (OLD, OLD, " ✖️ No wiki installation here", 0, "refused", False),
        (OLD, OLD, " ✔️ Updated successfully", 0, "same_version", False),
        (OLD, NEW, " ✖️ The migration has failed", 0, "failed", True),
        (OLD, NEW, " ✖️ A theme is missing\n ✔️ Updated successfully", 0, "", False),
        (OLD, NEW, " ✖️ GitHub: rate limit", 0, "rate_limit", False),
        (OLD, NEW, " ✖️ GitHub: rate limit", 22, "rate_limit", True),
        (f"{UPDATE}version\tWiki.js_version.txt\tv1.0\n", OLD, " ✔️ No update available", 0, "current", False),
        (UPDATE, UPDATE, f"{BANNER} ✔️ Updated successfully", 0, "unproven", False),
        (OLD, NEW, f"{BANNER} ✖️ while executing command npm install\n[WARN] Download failed", 1, "failed", True),
        (OLD, NEW, " ✖️ while executing command uv sync\nerror: Failed to fetch", 2, "download_failed", True),
        (f"{UPDATE}entry\t/opt/w/v1/\n", UPDATE, "W: Failed to fetch\n ✔️ Updated successfully", 0, "unproven", False),
        (OLD, OLD, "curl: (22) error: 404\n ✔️ Updated successfully", 0, "download_failed", False),
        (OLD, f"{NEW}unfinished\t.wiki\n", " ✖️ The build has failed", 1, "failed", True),
        (UPDATE, NEW, " ✔️ Done", 0, "", False),
        (UPDATE, UPDATE, " ✔️ Done", 0, "unproven", False),
        (OLD, f"{NEW}package\tnodejs\t24\tunpacked\n", " ✔️ Done", 0, "failed", True),
        (f"{OLD}entry\t/opt/wiki/data/\n", OLD, "mv: cannot move", 1, "failed", True),
        (OWN, OWN, "All packages are up to date.", 0, "same_version", False),
        (OWN, OWN, "[✓] Everything is up to date!", 0, "current", False),
        (OWN, OWN, "The server is not up to date", 0, "same_version", False),
        (OWN, OWN, "Continue? [y/N] ", 1, "question", False),
        (OWN, OWN, "", 113, "failed", False),
    ],
)
def test_the_result_follows_from_versions_and_words(
    before: str, after: str, output: str, code: int, why: str, is_half_done: bool
) -> None:
    run = judged(before, after, output, code)
    assert run.result.why == why
    assert run.is_half_done is is_half_done


def test_an_update_that_only_upgrades_packages_leaves_the_suspicion_to_them() -> None:
    package = "installed\t2.0\twiki\npackage\tmosquitto\t{}\tinstalled\n"
    run = judged(UPDATE + package.format(1), UPDATE + package.format(2), " ✔️ Done")
    assert [change.name for change in run.packages] == ["mosquitto"]
    assert not run.is_lead


def test_a_spinner_and_colours_leave_one_plain_line() -> None:
    frames = "".join(f"\r\x1b[2K{frame} \x1b[33mBuilding\x1b[m" for frame in "⠋⠙⠹")
    assert transcript.lines_of(f"{frames}\nDone\n".encode()) == ["Building", "Done"]


def test_exclusions_and_the_updates_that_the_order_has_left_are_held() -> None:
    left = [RemainingPackage(name="libc6:amd64", why="not_security"), RemainingPackage(name="jq", why="kept_back")]
    installed = {"nodejs": "22", "libc6": "2.41", "jq": "1.7", "vim": "9"}
    held = holds.of(["--exclude=node*,a\nPin: b", "--exclude", "vim"], left, installed)
    assert held.staying == {"nodejs": "22", "libc6": "2.41", "vim": "9"}
    assert held.patterns == ["node*", "vim"]
    assert held.broken({"nodejs": "24", "libc6": "2.42", "vim": "9"}) == ["nodejs"]


@pytest.mark.parametrize(
    ("why", "of_package", "unit", "is_service_down", "first"),
    [
        ("updater", "named", "wiki-server.service", True, "app:wiki"),
        ("updater", "unit", "nginx.service", True, "nginx"),
        ("updater", "unit", "nginx.service", False, "app:wiki"),
        ("updater", "library", "worker.service", True, "app:wiki"),
        ("updater_ran", "library", "wiki.service", True, "nginx"),
    ],
)
def test_an_application_is_the_first_suspect_unless_a_package_has_better_evidence(
    why: str, of_package: str, unit: str, is_service_down: bool, first: str
) -> None:
    application, package = Suspect(name="app:wiki", why=why), Suspect(name="nginx", why=of_package)
    found = updater_suspects.ranked([application], [package], [unit], is_service_down=is_service_down)
    assert found[0].name == first
    assert len(found) == 2


#: In the form of ``check_breaking_change_guard`` of community-scripts.
ADVISORY = """\
  💡   Breaking change advisory for Wiki — 1 active:
  💡     • The rate limit has a new setting [high]
  💡         PR #7: Wiki 1.1
  💡         Review: https://example.org/pull/7
  💡         Merged: 2026-11-02
  💡         Before updating:
  💡           - Copy /opt/wiki/.env
"""
WARNING = (
    'Its updater warns of a breaking change: "The rate limit has a new setting [high]. '
    'Before updating: Copy /opt/wiki/.env." See https://example.org/pull/7'
)


@pytest.mark.parametrize(("after", "why"), [(NEW, ""), (OLD, "same_version")])
def test_the_report_quotes_a_breaking_change_once(after: str, why: str) -> None:
    output = f"{ADVISORY}  💡   Review the pull request before relying on this update.\n ✔️ Updated successfully"
    result = judged(OLD, after, output).result
    assert result.why == why
    assert result.describe(rolled_back=False).endswith(WARNING)
    facts = patch_facts.of(PatchReport(updater_results=[result]), changed=True, rebooted=False)
    assert " ".join(patch_facts.notes(facts)).count(WARNING) == 1


@pytest.mark.parametrize("code", [0, 1])
def test_a_blocked_update_has_the_steps_and_the_link_in_its_reason(code: int) -> None:
    result = judged(OLD, OLD, f"{ADVISORY} ✖️ Update blocked by a breaking change.", code).result
    assert result.why == "refused"
    assert result.reason.endswith(WARNING)


@pytest.mark.parametrize(
    ("units", "expected"),
    [(["radicale.service"], True), (["wiki.service", "nginx.service"], False), (["php8.2-fpm"], False), ([], False)],
)
def test_only_a_web_server_answers_for_other_applications(units: list[str], expected: bool) -> None:
    assert updater_suspects.serve_only_themselves(units) == expected
