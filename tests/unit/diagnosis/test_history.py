"""The change behind a finding, and the timeline; the outputs are composed by a model."""

import time

from nanny_ops.protocol.diagnosis import Diagnosis
from tests.diagnosis_faults.replay import CONTAINER, MACHINE, Outputs, replay
from tests.unit.diagnosis.probes.test_state_changes import kept
from tests.unit.diagnosis.sources.test_question_focus import SITE
from tests.unit.diagnosis.test_profile import PHP

NOW = 1800000000
UPGRADE = "upgrade shop:all 1.0 2.0"
STARTED, STOPPING, FAILED = "Started shop.service.", "Stopping shop.service...", "shop.service: Failed with result 'x'."
SOCKET = "[crit] connect() to unix:/run/php/php7.4-fpm.sock failed (2: No such file or directory)"


def at(age: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(NOW - age))


def machine(packages: dict[str, int], files: dict[str, int] | None = None) -> dict[str, str]:
    return {
        "^date": f"{NOW} +0000",
        "^zcat": "".join(f"{at(age)} {line}\n" for line, age in packages.items()),
        "^find /etc /usr": "\n".join(files or {}),
        "^stat -c '%Y %Z": "".join(f"{NOW - age} {NOW - age} {path}\n" for path, age in (files or {}).items()),
        "^grep -s .PRETTY": 'PRETTY_NAME="Debian GNU/Linux 12 (bookworm)"',
    }


def failed(outputs: Outputs, journal: dict[int, str], program: str = "/usr/bin/shop") -> Diagnosis:
    lines = [f"{NOW - age}.0 a {'systemd' if 'shop.s' in text else 'shop'}[1]: {text}" for age, text in journal.items()]
    unit = f"ExecStart={{ path={program} ; argv[]={program} ; ignore_errors=no }}"
    given = {"-u shop.service": "\n".join(lines), "show shop.service -p FragmentPath": unit, **outputs}
    return replay("service-failed", given, question="The shop is down").diagnosis


def test_a_failure_gets_the_interpreter_that_changed_and_the_line_that_names_its_library() -> None:
    packages = {"upgrade nodejs:amd64 12.22 18.19": 700, "remove libnode72:amd64 12.22 <none>": 699}
    journal = {9000: STARTED, 60: "Error: libnode.so.72: cannot open shared object file", 59: FAILED}
    diagnosis = failed(machine(packages), journal, "/usr/bin/node")
    cause = diagnosis.causes[0]
    assert "shared object file. It began after libnode72 12.22 was removed, 11.7 min ago" in cause.title
    assert "nodejs was upgraded from 12.22 to 18.19, 11.7 min ago; it is the interpreter" in cause.evidence[-1]
    assert {entry.text.split()[0] for entry in diagnosis.timeline if entry.related} == {"libnode72", "nodejs"}


def test_a_script_is_tied_to_its_package_and_interpreter_if_the_agent_can_tell_them() -> None:
    outputs = machine({"upgrade store:all 1.0 1.0.1": 700, "upgrade perl:amd64 5.32 5.36": 700})
    journal = {9000: STARTED, 60: "error 7", 59: FAILED}
    known = failed(outputs | {"^inspect-program": "store: /usr/bin/shop\n#!/usr/bin/perl\n"}, journal)
    assert all(f"{name} was upgraded" in str(known.causes[0].evidence) for name in ("store", "perl"))
    older = failed(outputs | {"^inspect-program": {"status": "refused", "error": "Not in the catalogue."}}, journal)
    assert older.causes[0].rule == "service-failed"
    assert "libraries of programs are unknown" in str(older.unchecked)


def test_an_upgrade_is_not_blamed_if_the_service_failed_before_it_or_ran_after_it() -> None:
    for journal, blamed in (
        ({9000: STARTED, 699: STOPPING, 698: STARTED, 697: "error 7", 696: FAILED}, True),
        ({90000: STARTED, 89999: FAILED, 698: STARTED, 697: "error 7", 696: FAILED}, False),
        ({9000: STARTED, 699: STOPPING, 698: STARTED, 60: "error 7", 59: FAILED}, False),
    ):
        assert ("from 1.0 to 2.0" in str(failed(machine({UPGRADE: 700}), journal).causes)) is blamed


def test_an_edit_after_a_harmless_upgrade_is_blamed() -> None:
    journal = {698: STARTED, 62: STOPPING, 61: STARTED, 60: "error 7", 59: FAILED}
    cause = failed(machine({UPGRADE: 700}, {"/etc/shop/main.conf": 70}), journal).causes[0]
    assert "It began after /etc/shop/main.conf was changed" in cause.title
    assert cause.plan[0].text.startswith("Review the last change")
    assert "upgrad" not in str(cause)


def test_an_error_that_names_a_removed_package_is_a_cause_until_the_configuration_is_adapted() -> None:
    log = {"^find /var/log": "/var/log/nginx/error.log", "^tail -c": f"{at(100)} {SOCKET}\n" * 3}
    for files, is_cause in (({}, True), ({"/etc/nginx/sites-available/shop": 50}, False)):
        played = replay(
            CONTAINER, machine({"remove php7.4-fpm:amd64 7.4.33 <none>": 700}, files) | log, question="Help!"
        )
        found = played.diagnosis.causes if is_cause else played.diagnosis.leads
        assert ("error-names-change" in played.causes) is is_cause
        assert "Since php7.4-fpm 7.4.33 was removed, 11.7 min ago, /var/log/nginx/error.log logs" in str(found)


def test_a_release_upgrade_is_one_entry_and_no_cause_on_a_healthy_system() -> None:
    packages = {f"upgrade tool{number}:all 1 2": 9000 - number for number in range(1500)}
    packages |= {"upgrade base-files:amd64 11.1+deb11u9 12.4+deb12u5": 7400, "remove old:all 1 <none>": 7399}
    outputs = machine(packages, {"/etc/ssh/sshd_config.ucf-dist": 7000})
    diagnosis = replay(MACHINE, outputs, question="Is all well after the upgrade?").diagnosis
    assert (diagnosis.causes, [entry.text for entry in diagnosis.timeline]) == (
        [],
        [
            "The system booted",
            "/etc/ssh/sshd_config was kept, and the package's new version was left as .ucf-dist",
            (
                "Release upgrade to Debian GNU/Linux 12 (bookworm); packages: 1501 upgraded, 1 removed"
                " (the first of these 26.7 min earlier)"
            ),
        ],
    )
    assert "Release upgrade" in diagnosis.resolution_plan


def test_installations_that_are_minutes_apart_do_not_share_one_time() -> None:
    outputs = machine({"install jq:amd64 <none> 1.6": 840, "install tree:amd64 <none> 2.1": 600})
    (entry,) = (one for one in replay(MACHINE, outputs).diagnosis.timeline if one.kind == "packages")
    assert entry.text == "Packages installed: jq, tree (the first of these 4 min earlier)"


def test_earlier_boots_and_the_guests_configuration_since_its_snapshot_are_in_the_timeline() -> None:
    config = (
        "memory: 512\nnet0: name=eth0,tag=7\n[old]\nsnaptime: 1\n[last]\nmemory: 4096\nnet0: name=eth0\nsnaptime: 2\n"
    )
    boots = f" -1 {'a' * 32} Fri {at(90000)} UTC Fri {at(900)} UTC\n  0 {'b' * 32} Fri {at(9)} UTC Fri {at(0)} UTC\n"
    outputs = machine({}) | {"^stat -c %Y /etc/pve/lxc/101": f"{NOW - 60}\n{config}", "--list-boots --utc": boots}
    timeline = replay(CONTAINER, outputs).diagnosis.timeline
    assert [entry.at[:13] for entry in timeline if entry.kind == "boot"] == ["2027-01-15T07", "2027-01-14T07"]
    (guest,) = (entry.text for entry in timeline if entry.kind == "guest")
    assert guest.endswith("since the snapshot last: memory from 4096 to 512; net0 from none to tag=7")


def test_a_file_that_a_package_brought_is_dated_by_its_arrival_and_is_no_edit() -> None:
    outputs = machine({UPGRADE: 700}, {"/etc/a.conf": 9000}) | {
        "^stat -c '%Y %Z": f"{NOW - 9000} {NOW - 690} /etc/a.conf"
    }
    diagnosis = replay(MACHINE, outputs).diagnosis
    assert f"{at(690)[:16]} UTC Written along with packages: /etc/a.conf" in diagnosis.resolution_plan
    assert "a.conf" not in str(diagnosis.leads)


def test_the_old_environment_of_a_service_that_is_not_in_question_is_only_a_lead() -> None:
    outputs = {
        "show shop.service -p FragmentPath": "ExecStart={ path=/opt/a/bin/b ; argv[]=/opt/a/bin/b ; ignore_errors=no }",
        "^ls -d /opt/a/pyvenv": "/opt/a/lib/python3.9\n/opt/a/pyvenv.cfg\n/usr/bin/python3.9\n",
    }
    for question, is_cause in (("The shop is down", True), ("The database is slow", False)):
        diagnosis = replay("service-failed", outputs, question=question).diagnosis
        assert "that Python is gone" in str(diagnosis.causes if is_cause else diagnosis.leads)


def test_the_end_of_a_long_error_is_shown() -> None:
    log = {"^find /var/log": "/var/log/nginx/error.log", "^tail -c": f"{at(100)} error {'a ' * 150}no mechanism"}
    leads = replay(CONTAINER, machine({"upgrade nginx:all 1 2": 700}) | log, question="Help!").diagnosis.leads
    assert "a no mechanism" in str(next(lead for lead in leads if lead.rule == "error-after-change").evidence)


def test_a_module_that_pip_installed_is_tied_to_the_error_that_names_it() -> None:
    modules = {"dist-info": f"{NOW - 700} /usr/local/lib/python3.11/dist-packages/Werkzeug-3.0.1.dist-info"}
    journal = {9000: STARTED, 60: "ImportError: cannot import name 'url_quote' from 'werkzeug.urls'", 59: FAILED}
    cause = failed(machine({}) | modules, journal).causes[0]
    assert "It began after the Python package Werkzeug 3.0.1 was installed in /usr/local" in cause.title


def test_a_removed_drop_in_is_a_change_unless_an_edit_or_a_package_explains_the_time_of_its_folder() -> None:
    folder = {"/etc/cron.d /etc/cron": f"{NOW - 700} /etc/shop/conf.d"}
    for others, told in (
        (machine({}), True),
        (machine({}, {"/etc/shop/conf.d/a.conf": 705}), False),
        (machine({UPGRADE: 705}), False),
    ):
        timeline = replay(MACHINE, others | folder).diagnosis.timeline
        assert ("a file in /etc/shop/conf.d was removed" in str(timeline)) is told


def test_the_files_of_a_new_package_are_no_change() -> None:
    outputs = machine({"install shop-pdf:all <none> 1.0": 700}, {"/etc/shop/pdf.ini": 690, "/etc/hosts.deny": 690})
    diagnosis = failed(outputs, {9000: STARTED, 60: "error 7", 59: FAILED})
    assert "pdf.ini" not in str(diagnosis)
    assert "hosts.deny" in str(diagnosis)


def test_missing_socket_is_one_cause_until_the_config_is_updated() -> None:
    log = {"^find /var/log": "/var/log/nginx/error.log", "^tail -c": f"{at(100)} {SOCKET}\n" * 3}
    removal = {"remove php7.4-fpm:amd64 7.4.33 <none>": 700}
    log |= kept(PHP.format("7.4"), PHP.format("8.2"))
    for files, count in (({}, 1), ({"/etc/nginx/sites-available/shop": 50}, 0)):
        assert len(replay(CONTAINER, machine(removal, files) | log, question="Help!").causes) == count


def test_the_unit_of_a_removed_package_is_not_called_masked() -> None:
    units = {"list-unit-files": "shop.service masked -", "^ls -d /etc/init.d": "/etc/systemd/system/shop.service"}
    for packages, causes in (({}, ["service-not-enabled"]), ({"remove shop:all 1 <none>": 700}, [])):
        assert replay(CONTAINER, machine(packages) | units, question="shop is gone").causes == causes


def test_a_denial_is_over_once_the_mode_of_a_folder_has_changed() -> None:
    log = {
        "^find /var/log": "/var/log/shop.log",
        "^tail -c": f"{at(100)} error: cannot open /srv/shop/a: Permission denied\n" * 3,
        "%u %g %a": "0 0 644 /srv/shop/a",
    }
    for content, inode, causes in ((9000, 200, ["permission-denied"]), (50, 50, ["permission-denied"]), (9000, 50, [])):
        times = {"^stat -L -c '%Y %Z'": f"{NOW - content} {NOW - inode}"}
        assert replay(CONTAINER, machine({}) | log | times, question="Help!").causes == causes


def test_the_configuration_of_the_interpreter_concerns_a_service() -> None:
    journal = {9000: STARTED, 60: "PHP Fatal error: Call to undefined function f()", 59: FAILED}
    cause = failed(machine({}, {"/etc/php/8.2/cli/php.ini": 70}), journal).causes[0]
    assert "it configures the interpreter" in str(cause.evidence)


def test_a_failure_in_every_profile_is_not_left_over_if_the_journal_shows_the_change_that_began_it() -> None:
    journal = {9000: STARTED, 62: STOPPING, 61: STARTED, 60: "error 7", 59: FAILED}
    profiles = kept(*["service shop.service failed"] * 3)
    for files, left_over in (({}, True), ({"/etc/shop/main.conf": 70}, False)):
        assert ("in every profile" in str(failed(machine({}, files) | profiles, journal))) is left_over


def test_the_first_reason_of_a_start_is_quoted_and_not_a_word_in_capitals() -> None:
    journal = {62: "[ERROR] Upgrade after a crash is not supported", 61: "[ERROR] ENGINE failed", 59: FAILED}
    assert "after a crash" in failed(machine({}), journal).causes[0].title


def test_a_script_in_the_folders_of_cron_needs_its_first_line() -> None:
    outputs = {"list-unit-files": "cron.service enabled -", "cron.hourly/\\*": "755 /etc/cron.hourly/healer"}
    for start, causes in (("#!", []), ("cd", ["cron-job-broken"])):
        found = replay(CONTAINER, outputs | {"^head -c 2": start}, question="healer has no effect").causes
        assert [rule for rule in found if rule.startswith("cron")] == causes


def test_a_server_that_a_proxy_missed_before_its_start_and_no_longer_uses_is_forgotten() -> None:
    for started, quoted in ((4000000, False), (1, True)):
        unit = f"Id=nginx.service\nActiveState=active\nSubState=running\nStateChangeTimestampMonotonic={started}"
        log = {
            "-path '/var/log": "/var/log/nginx/error.log",
            "^stat -L -c %Y /var/log": f"{NOW - 1}\n{SOCKET} upstream",
        }
        played = replay(CONTAINER, machine({}) | SITE | log | {"show --all": unit}, question="nginx is down")
        assert ("php7.4" in str(played.rows("followed_service"))) is quoted
