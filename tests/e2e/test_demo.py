"""``./run demo`` tells its story, takes the README's commands and all that read, and leaves nothing behind.

With NANNY_GOLDEN=write the files in tests/golden/cli are written instead of compared.
"""

import contextlib
import json
import os
import re
import select
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from nanny_ops.cli.operator.support import credential
from nanny_ops.lab.guests import lxc
from nanny_ops.protocol.text.clock import now
from tests.e2e.agent_process import processes_naming
from tests.support import cli_commands, ordinary_user
from tests.support.cli_reading import Printed, call
from tests.support.processes import TIME_LIMIT
from tests.support.tree import ROOT
from tests.support.waiting import until

#: The whole environment, but nothing that would point the demo at another control plane.
ENVIRON = {key: value for key, value in os.environ.items() if not key.startswith("NANNY")}
DEMO = [sys.executable, "-m", "nanny_ops.lab.demo", "--port", "0"]
GOLDEN = ROOT / "tests/golden/cli"
WRITES = os.environ.get("NANNY_GOLDEN") == "write"
#: Seconds for the demo's story, on a busy machine.
STORY = 900
#: The everyday commands, by the name of their golden file.
KEPT = {
    "status": "status",
    "report": "report",
    "report-full": "report --full",
    "updates": "updates",
    "cve-list": "cve list",
    "guest-list": "guest list",
    "hold-list": "hold list",
    "image-list": "image list",
    "schedule-list": "schedule list",
    "schedule-preview": "schedule preview demo",
    "snapshot-list": "snapshot list --guest db1",
    "patch-show": "patch show db1",
    "release-upgrade-list": "release-upgrade list",
    "release-upgrade-show": "release-upgrade show mail1",
    "ask-updates": "ask 'Which guests have security updates?'",
    "ask-rollback": "ask 'Why was web1 rolled back?'",
    "patch-dry-run": "patch 101 --dry-run",
}
#: Two screens of 70 lines: the login, the night, the report, the recovery, the downgrade, and what to try.
MAX_LINES = 140


@dataclass(frozen=True)
class Demo:
    """What the running demo has printed, and the variables of a user who has pasted its lines."""

    shown: str
    environ: dict[str, str]

    def call(self, line: str) -> Printed:
        return call(line, self.environ)

    def output(self, line: str) -> str:
        """Return what a command prints that must succeed."""
        printed = self.call(line)
        assert printed.code == 0, printed
        assert printed.flaws() == [], printed
        return printed.stdout

    def in_db1(self, script: str) -> str:
        """Return what a script prints in the shell that the demo's last line opens."""
        argv = shlex.split(self.shown.splitlines()[-1])
        return subprocess.run(argv, input=script, capture_output=True, text=True, timeout=TIME_LIMIT, check=True).stdout


def readme_commands() -> list[str]:
    """Return the commands of ``nanny-ops`` in the README, the setup last, so that no report is due for mailing."""
    blocks = "".join(re.findall(r"(?s)```sh\n(.*?)```", (ROOT / "README.md").read_text()))
    if f"{now():%a}" == "Sat":  # the README's night must not begin during the test
        blocks = blocks.replace(" sat ", " wed ")
    lines = sorted(re.findall(r"(?m)^(.*?)nanny-ops (.*)", blocks), key=lambda found: bool(found[0]))
    return [
        shlex.join(shlex.split(line.replace("mail.example.com", "127.0.0.1:9"), comments=True)) for _, line in lines
    ]


@pytest.fixture
def signed_in_elsewhere(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """Yield the variables of a user with a login and settings of another control plane; nothing may touch these."""
    folder = tmp_path_factory.mktemp("user")
    (folder / "control.toml").write_text("not valid = = TOML")
    with socket.create_server(("127.0.0.1", 0)) as other:
        environ = {"XDG_CONFIG_HOME": str(folder), "NANNY_CONFIG": str(folder / "control.toml")}
        theirs = credential.Credential(f"http://127.0.0.1:{other.getsockname()[1]}", "nop_other")
        login = credential.store(environ, theirs)
        saved = login.read_bytes()
        yield ENVIRON | environ
        assert select.select([other], [], [], 0)[0] == [], "the user's own control plane was called"
        assert login.read_bytes() == saved


@contextlib.contextmanager
def left_empty() -> Iterator[str]:
    """Yield a folder that stands for /tmp: simulated guests run as nobody, who cannot enter ``tmp_path``."""
    with tempfile.TemporaryDirectory(prefix="nanny-test-") as name:
        Path(name).chmod(0o711)
        yield name
        assert list(Path(name).iterdir()) == []
    assert processes_naming(name) == []


@pytest.fixture
def demo(tmp_path_factory: pytest.TempPathFactory, signed_in_elsewhere: dict[str, str]) -> Iterator[Demo]:
    """The demo that stays up; afterwards it must end well."""
    if missing := lxc.missing():
        pytest.skip(" ".join(missing))
    log = tmp_path_factory.mktemp("demo") / "log"
    with left_empty() as home, log.open("w") as output:
        process = subprocess.Popen(DEMO, stdout=output, stderr=output, env=signed_in_elsewhere | {"TMPDIR": home})
        try:
            until(
                lambda: "exec 102 -- bash" in log.read_text() or process.poll() is not None,
                "the demo is up",
                seconds=STORY,
            )
            shown = log.read_text()
            assert process.poll() is None, shown
            exported = dict(re.findall(r"(NANNY_\w+)=(\S*)", shown))
            yield Demo(shown, signed_in_elsewhere | exported)
        finally:
            process.send_signal(signal.SIGTERM)
            code = process.wait(TIME_LIMIT)
        assert code == 0


@pytest.mark.lxc
def test_the_demo_tells_its_story_and_takes_the_everyday_and_all_reading_commands(demo: Demo) -> None:
    """Each step begins with what the one before has left; the first five change nothing."""
    the_story_has_two_screens_with_the_login_first(demo)
    the_everyday_commands_print_what_is_kept(demo)
    both_repaired_guests_have_their_security_fix(demo)
    the_night_has_closed_a_cve_by_restarting_its_service(demo)
    the_printed_line_enters_db1_where_the_shop_answers_on_loopback(demo)
    each_command_of_the_readme_has_something_to_show(demo)
    each_reading_command_prints_legible_text_into_a_pipe_and_on_a_terminal(demo)


def assert_the_story(shown: str) -> None:
    progress = re.compile(r"still running|Debian bookworm: ")  # their number depends on the machine and on its cache
    lines, words = [line for line in shown.splitlines() if not progress.search(line)], " ".join(shown.split())
    assert [line.split()[0] for line in lines[2:5]] == ["address", "login", "password"]
    assert len(lines) <= MAX_LINES, shown
    assert not re.search(r"(?m)^(Get|Ign|Hit):|possibly in need|Traceback", shown), shown
    for told in ("SIMULATED", "demo-shop no longer runs", "demo-webmail 1.0.0 to 1.1.0"):
        assert told in words, shown
    assert "1 guest rolled back, then updated; 4 more guests updated" in words, shown
    assert "db1 (CT 102 on pve2): repaired by a downgrade of demo-shop" in words, shown
    assert "db1 still has 'order 1001: two lamps'" in words, shown
    assert "/rootfs/srv/orders.txt order 1002: one desk" in words, shown
    assert "Held: demo-shop 2.0-1" in words, shown
    assert "demo-notes 1.1.0" in words, shown
    assert "/etc/demo-shop.conf: the setting legacy_cart has been removed (/var/log/demo-shop.log)" in words, shown
    assert "now shows the application's setup page" in words, shown
    assert "health checks wait only" in words, shown
    assert len(re.findall(r"(?m)^  \S+ on pve[123]: patched", shown)) == 5, shown
    assert "3 of 3 requests GET /export at demo-contacts failed" in words, shown
    assert "Cause: demo-contacts" not in words, shown  # a failed request is no direct evidence
    assert "nanny-ops patch downgrade mail1 --search" in words, shown
    assert "demo-contacts uses" not in words, shown
    assert "Downgraded: demo-contacts from 1.4-2 to 1.4-1" in words, shown
    assert "with Monday's data: Ada, Ben, Cem, Dora, Emil, Fay." in words, shown


def the_story_has_two_screens_with_the_login_first(demo: Demo) -> None:
    assert_the_story(demo.shown)
    assert "web1, db1 and mail1 are real" in demo.shown


def the_everyday_commands_print_what_is_kept(demo: Demo) -> None:
    for name, line in KEPT.items():
        golden = GOLDEN / f"{name}.txt"
        if WRITES:
            printed = demo.call(line)
            golden.write_text(printed.kept())
        else:
            printed = call_until_it_prints(demo, line, golden.read_text())
        assert printed.code == 0, printed
        assert printed.flaws() == [], printed
        assert printed.kept() == golden.read_text()


def call_until_it_prints(demo: Demo, line: str, expected: str) -> Printed:
    """Return the last call. The agents report the night, and the control plane renews its findings, a little later."""
    calls: list[Printed] = []

    def prints_it() -> bool:
        calls.append(demo.call(line))
        return calls[-1].kept() == expected

    with contextlib.suppress(AssertionError):  # the caller's comparison shows what differs
        until(prints_it, pause=5)
    return calls[-1]


def both_repaired_guests_have_their_security_fix(demo: Demo) -> None:
    for name in ("web1", "db1"):
        patch = json.loads(demo.call(f"patch show {name} --json").stdout)
        assert patch["outcome"] == "ok"
        assert "nanny-demo-tls" in [change["name"] for change in patch["package_list"]]


def the_night_has_closed_a_cve_by_restarting_its_service(demo: Demo) -> None:
    (order,) = re.findall(r"CVE-2099-0001 +mail1 +demo-server +fixed .* (patch-\w+)", demo.output("cve report"))
    assert re.search(r"(?i)restarted:? +demo-server", demo.output(f"patch show {order}"))


def the_printed_line_enters_db1_where_the_shop_answers_on_loopback(demo: Demo) -> None:
    ask = r"exec 3<>/dev/tcp/127.0.0.1/8080; printf 'GET / HTTP/1.0\r\n\r\n' >&3; cat <&3"
    assert "200 OK" in demo.in_db1(ask)


def each_command_of_the_readme_has_something_to_show(demo: Demo) -> None:
    readme = {line: demo.output(line) for line in readme_commands()}
    assert {"status", "patch", "notification", "schedule"} <= {line.split()[0] for line in readme}
    assert [line for line, shown in readme.items() if not shown or "nothing to update" in shown] == []
    assert "/srv/data" in next(shown for line, shown in readme.items() if line.startswith("investigate"))


def each_reading_command_prints_legible_text_into_a_pipe_and_on_a_terminal(demo: Demo) -> None:
    demo.output("reboot web1 --yes")
    demo.output("patch 101 --dry-run")  # the newest order has succeeded, and has an output
    add = "user add --email viewer@example.com --role viewer --team default --password-stdin"
    assert call(add, demo.environ, stdin="correct horse battery staple\n").code == 0
    failed = {}
    for line, is_known in cli_commands.reading_lines(demo.output):
        for on_terminal in (False, True):
            printed = call(line, demo.environ, on_terminal=on_terminal)
            is_silent = not (printed.stdout or printed.stderr)
            if printed.flaws() or is_silent or (printed.code == 0) != is_known:
                failed[line] = (printed.code, printed.flaws(), printed.stderr[-300:])
    assert failed == {}


@pytest.mark.lxc
@pytest.mark.repeat
def test_the_demo_allows_images_a_rehearsal_and_a_release_upgrade(demo: Demo) -> None:
    """These take minutes, and have tests of their own; this shows only that the demo is prepared for them."""
    demo.output("image enable")
    unpulled = demo.call("patch cache1 --images --yes")
    assert unpulled.code == 13, unpulled
    assert "the pull failed" in unpulled.stdout
    assert "Debian 13" in demo.output("release-upgrade run mail1 --override dovecot --yes")
    # The downgrade has left the first failure in the log, and a message from before a patch is never quoted as a cause.
    demo.in_db1(": >/var/log/demo-shop.log")
    rehearsed = demo.call("patch db1 --rehearse --include-held demo-shop --yes")
    assert rehearsed.code == 14, rehearsed
    assert rehearsed.flaws() == []
    assert "rehearsal" in rehearsed.stdout
    assert "legacy_cart" in rehearsed.stdout


@dataclass(frozen=True)
class SecondTerminal:
    """The shell of an ordinary user, who pastes the lines that the demo has shown."""

    user: ordinary_user.OrdinaryUser
    shown: str

    def output(self, line: str) -> str:
        """Return what a command prints, which must succeed and show nothing of this machine."""
        script = "\n".join([*re.findall(r"(?m)^  export .*", self.shown), f"nanny-ops {line}"])
        argv = [*self.user.prefix, "sh", "-ec", script]
        done = subprocess.run(argv, input="", capture_output=True, text=True, timeout=STORY, check=False)
        text = done.stdout + done.stderr
        assert done.returncode == 0, (line, text)
        assert not re.search(r"Traceback|[a-z]Error\b|unexpected output|E: simulated|: not found", text), (line, text)
        assert str(self.user.tmp) not in text, (line, text)
        return done.stdout


@pytest.fixture
def terminal(tmp_path: Path) -> Iterator[SecondTerminal]:
    """The demo without root; afterwards it gets Ctrl-C."""
    log = tmp_path / "log"
    with tempfile.TemporaryDirectory(prefix="nanny-test-") as folder, log.open("w") as output:
        user = ordinary_user.make(Path(folder))
        argv = [*user.prefix, user.python, "-m", "nanny_ops.lab.demo", "--port", "0"]
        process = subprocess.Popen(argv, stdout=output, stderr=output)
        try:
            until(
                lambda: "try the commands" in log.read_text() or process.poll() is not None,
                "the demo is up",
                seconds=STORY,
            )
            assert process.poll() is None, log.read_text()
            yield SecondTerminal(user, log.read_text())
        finally:
            process.send_signal(signal.SIGINT)
            code = process.wait(TIME_LIMIT)
        assert (code, processes_naming(folder), list(user.tmp.iterdir())) == (0, [], []), log.read_text()


def test_without_root_the_demo_tells_the_same_story_and_takes_the_commands_of_the_readme(
    terminal: SecondTerminal,
) -> None:
    assert_the_story(terminal.shown)
    assert "All guests are SIMULATED" in terminal.shown
    readme = {line: terminal.output(line) for line in readme_commands()}
    assert [line for line, shown in readme.items() if not shown or "nothing to update" in shown] == []
    assert set(re.findall(r"(?m)^(\w+) +pve", readme["updates"])) == {"pve1", "pve2", "pve3"}
    (diagnosis,) = (shown for line, shown in readme.items() if line.startswith("investigate"))
    assert "demo-indexer (PID 4242) is spinning" in diagnosis
    assert "Leads" not in diagnosis, diagnosis
    status = terminal.output("status")
    assert "regression" not in status, status  # none is open, and no check was incomplete
    assert "demo-fonts" in terminal.output("patch log web1")
    assert "rolled back" in terminal.output("snapshot rollback web1 --yes")
    assert "pve-manager" in terminal.output("patch pve1 --dry-run")
    for guest in ("cache1", "web-vm1"):
        assert "rebooted" in terminal.output(f"reboot {guest} --yes")
    terminal.output("schedule run demo")  # Ctrl-C comes while its jobs begin
