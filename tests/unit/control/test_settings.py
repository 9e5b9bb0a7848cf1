"""Settings: sources, precedence, and errors that name the nearest valid one."""

from pathlib import Path

import pytest

from nanny_ops.control.settings import SETTINGS, Settings
from nanny_ops.control.settings_loader import load
from nanny_ops.errors import SettingsError
from nanny_ops.machine.trust import policy
from tests.support.saved_file import SAVES


def test_flags_beat_the_environment_which_beats_the_file(tmp_path: Path) -> None:
    file = tmp_path / "control.toml"
    file.write_text('port = 1\nhost = "127.0.0.2"\nlog_format = "json"\n')
    settings = load({"NANNY_PORT": "2", "NANNY_HOST": "127.0.0.3"}, {"port": 3, "host": None}, file)
    assert (settings.port, settings.host, settings.log_format) == (3, "127.0.0.3", "json")


@pytest.mark.parametrize(
    ("environ", "said"),
    [
        ({"NANNY_DATA_DRI": "/x"}, "did you mean 'NANNY_DATA_DIR'"),
        ({"NANNY_PORT": "many"}, "Setting 'port'"),
        ({"NANNY_PORT": "70000"}, "Setting 'port'"),
        ({"NANNY_RATE_LIMITS": "maybe"}, "Setting 'rate_limits'"),
        ({"NANNY_IMAGE_REGISTRIES": "registry.lan:5000"}, "begins with http:// or https://, such as https://registry"),
        ({"NANNY_ADVISORY_PROXY": "proxy.lan:3128"}, "begins with http:// or https://, such as http://proxy"),
        ({"NANNY_ADVISORY_PROXY": "http://me:pw@proxy.lan"}, "without credentials, such as http://proxy"),
        ({"NANNY_TLS_CERT": "/x"}, "must be set together"),
        ({"NANNY_SECRET_KEY_FILE": "/nowhere/key"}, "cannot read /nowhere/key"),
    ],
)
def test_invalid_setting_is_named_in_the_error(environ: dict[str, str], said: str) -> None:
    with pytest.raises(SettingsError, match=said):
        load(environ, {})


@pytest.mark.parametrize(("written", "value"), [("true", "on"), ('"On"', "on"), ('"false"', "off"), ('"off"', "off")])
def test_settings_and_policies_take_the_same_words_for_a_switch(tmp_path: Path, written: str, value: str) -> None:
    file = tmp_path / "file.toml"
    file.write_text(f"image_checks = {written}")
    assert load({}, {}, file).image_checks == value
    file.write_text(f"images = {written}")
    assert policy.load(str(file)).images == (value == "on")


def test_a_typo_in_the_file_names_the_nearest(tmp_path: Path) -> None:
    file = tmp_path / "control.toml"
    file.write_text("prot = 1\n")
    with pytest.raises(SettingsError, match="did you mean 'port'"):
        load({}, {}, file)
    file.write_text("port = \n")
    with pytest.raises(SettingsError, match="not valid TOML"):
        load({}, {}, file)
    with pytest.raises(SettingsError, match="Cannot read"):
        load({}, {}, tmp_path / "none.toml")


def test_agents_variables_are_not_ours() -> None:
    assert load({"NANNY_AGENT_STATE_DIR": "/x", "OTHER": "1"}, {}).port == 8000


def test_a_secret_can_come_from_a_file_and_never_shows(tmp_path: Path) -> None:
    (tmp_path / "key").write_text("s" * 40 + "\n")
    settings = load({"NANNY_SECRET_KEY_FILE": str(tmp_path / "key")}, {})
    assert settings.secret_key.get_secret_value() == "s" * 40
    assert "sss" not in repr(settings)


def test_a_byte_order_mark_stays_part_of_the_secret_key(tmp_path: Path) -> None:
    """The first release read it so: tokens and stored keys are sealed with it."""
    (tmp_path / "key").write_bytes(b"\xef\xbb\xbf" + b"s" * 40 + b"\r\n")
    settings = load({"NANNY_SECRET_KEY_FILE": str(tmp_path / "key")}, {})
    assert settings.secret_key.get_secret_value() == "\ufeff" + "s" * 40


def test_systemd_credential_is_the_default_for_the_database_url(tmp_path: Path) -> None:
    (tmp_path / "nanny-ops.database-url").write_text("postgresql:///handed\n")
    environ = {"CREDENTIALS_DIRECTORY": str(tmp_path)}
    assert load(environ, {}).database_url.get_secret_value() == "postgresql:///handed"
    assert load({**environ, "NANNY_DATABASE_URL": "x"}, {}).database_url.get_secret_value() == "x"
    assert load(environ, {}).secret_key.get_secret_value() == ""


def test_every_setting_is_in_the_table_with_a_sentence() -> None:
    assert {row.key for row in SETTINGS} == set(Settings.model_fields)
    assert all(row.help.endswith(".") for row in SETTINGS)


@pytest.mark.parametrize("save", SAVES)
def test_files_are_read_as_editors_save_them(tmp_path: Path, save: str) -> None:
    file, address, key = tmp_path / "control.toml", tmp_path / "address", tmp_path / "key"
    file.write_bytes(SAVES[save]('Public-URL = "https://nanny.example"\nport = "8443"\nlog_level = "Debug"\n'))
    address.write_bytes(SAVES[save]("'postgresql://db/nanny'\n"))
    key.write_bytes(SAVES[save]('"any text, quotes too"\n'))
    found = load({"NANNY_DATABASE_URL_FILE": str(address), "NANNY_SECRET_KEY_FILE": str(key)}, {}, file)
    assert (found.public_url, found.port, found.log_level) == ("https://nanny.example", 8443, "debug")
    assert found.database_url.get_secret_value() == "postgresql://db/nanny"
    assert found.secret_key.get_secret_value().removeprefix("\ufeff") == '"any text, quotes too"'


@pytest.mark.parametrize("content", [b"", b"\xef\xbb\xbf\r\n"])
def test_an_empty_file_does_not_choose_another_database(tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "address"
    file.write_bytes(content)
    with pytest.raises(SettingsError, match="address is empty"):
        load({"NANNY_DATABASE_URL_FILE": str(file)}, {})


def test_a_file_in_another_encoding_is_refused(tmp_path: Path) -> None:
    file = tmp_path / "control.toml"
    file.write_bytes("port = 1\n# für Jörg\n".encode("cp1252"))
    with pytest.raises(SettingsError, match="line 2 is not UTF-8"):
        load({}, {}, file)
    with pytest.raises(SettingsError, match=r"NANNY_DATABASE_URL_FILE: cannot read .*line 2 is not UTF-8"):
        load({"NANNY_DATABASE_URL_FILE": str(file)}, {})
