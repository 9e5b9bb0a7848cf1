"""Options, questions and the settings file: what is wrong is refused before anything changes."""

import hashlib
import io
import json
import platform
from pathlib import Path

import pytest

from nanny_ops.control.accounts.users import MIN_PASSWORD_LENGTH
from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.installer import bundle, options, settings_file
from nanny_ops.installer.terminal import Terminal
from tests.support.tree import ROOT


def parse(*words: str, stdin: str = "") -> options.Options:
    return options.parse(["--source=.", *words], io.StringIO(stdin))


def test_options_are_read_in_their_usual_form() -> None:
    words = ("--email=You@Example.com", "--name=OPS.example.com.", "--allow=Node", "--no-advisories")
    given = parse(*words, "--password-stdin", stdin="\ufefflong enough \r\n")
    assert (given.email, given.name, given.allow) == ("you@example.com", "ops.example.com", "node")
    assert (given.advisories, given.password, parse().advisories) == (False, "long enough ", None)
    assert options.SHORTEST_PASSWORD == MIN_PASSWORD_LENGTH


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--email=root"], "not an e-mail address"),
        (["--name=https://ops.example.com"], "leave out https://"),
        (["--name=192.0.2.500"], "neither a host name"),
        (["--nameserver=dns.example.com"], "not an IP address"),
        (['--proxy=http://a";b'], "Give --proxy a URL"),
        (["--proxy=a:70000"], "Give --proxy a URL"),
        (["--port=443"], "from 1024"),
        (["--vmid=0"], "from 100"),
        (["--allow=all"], "report, guests, node"),
        (["--allow=node", "--no-join"], "--no-join"),
        (["--password-stdin"], "at least 10"),
    ],
)
def test_a_wrong_option_is_refused(words: list[str], said: str) -> None:
    with pytest.raises(SettingsError, match=said):
        parse(*words)


def test_the_manual_has_every_option(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        parse("--help")
    listed = {word.strip("[],;") for word in capsys.readouterr().out.split() if word.startswith("--")} - {"--help"}
    page = (ROOT / "docs/reference/commands.md").read_text().partition("## ./run install")[2]
    assert [option for option in sorted(listed) if option not in page] == []


def test_a_question_is_asked_again_and_needs_its_option_without_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    answers = iter(["", "root", " you@example.com "])
    assert Terminal(True, lambda _: next(answers)).ask("Who", "", options.email, "--email") == "you@example.com"
    assert capsys.readouterr().out.count("not an e-mail address") == 2
    with pytest.raises(SettingsError, match="give --email"):
        Terminal(False).ask("Who", "", options.email, "--email")


def test_changing_settings_preserves_comments_and_other_lines() -> None:
    text = '\ufeff# mine\r\n  port=1 # old\r\n#host = "::"\r\nbackup_keep = 3'
    changed = settings_file.changed(text, {"port": 8443, "host": "0.0.0.0", "advisory_feeds": "on"})
    assert changed == '# mine\r\nport = 8443\r\nhost = "0.0.0.0"\r\nbackup_keep = 3\nadvisory_feeds = "on"\n'


@pytest.mark.parametrize("text", ['"port" = 1\n', "[table]\nkey = 1\n", "port = = 1\nhost\n"])
def test_settings_that_cannot_be_changed_by_lines_are_refused(text: str) -> None:
    with pytest.raises(SettingsError, match=r"control\.toml"):
        settings_file.changed(text, {"port": 8443})


def test_an_archive_that_is_damaged_or_for_another_architecture_is_refused(tmp_path: Path) -> None:
    with pytest.raises(MachineError, match=r"manifest\.json is missing"):
        bundle.checked(tmp_path)
    manifest = {"files": {"a.whl": hashlib.sha256(b"a").hexdigest()}, "machine": platform.machine(), "version": "1.0"}
    (tmp_path / "manifest.json").write_text(json.dumps(manifest))
    (tmp_path / "a.whl").write_bytes(b"b")
    with pytest.raises(MachineError, match=r"a\.whl is missing or damaged"):
        bundle.checked(tmp_path)
    (tmp_path / "a.whl").write_bytes(b"a")
    assert bundle.checked(tmp_path).version == "1.0"
    (tmp_path / "manifest.json").write_text(json.dumps(manifest | {"machine": "riscv64"}))
    with pytest.raises(MachineError, match="is for riscv64"):
        bundle.checked(tmp_path)


@pytest.mark.parametrize(
    ("advisories", "given", "expected"), [(True, None, True), (False, None, False), (True, False, False)]
)
def test_a_new_control_plane_asks_registries_if_it_downloads_advisories(
    advisories: bool, given: bool | None, expected: bool
) -> None:
    assert options.Options(Path(), advisories=advisories, image_checks=given).as_new().image_checks is expected
