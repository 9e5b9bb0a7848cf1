"""Each reader of settings refuses a file that is too large or in UTF-16, and names the cause."""

import hashlib
import io
import os
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from nanny_ops.agent import settings as agent_settings
from nanny_ops.cli.operator.support import session
from nanny_ops.control import settings, settings_loader
from nanny_ops.control.admin import backup
from nanny_ops.errors import SettingsError
from nanny_ops.helper import file_ownership
from nanny_ops.helper import settings as helper_settings
from nanny_ops.machine.trust import policy

READERS: dict[str, Callable[[Path], object]] = {
    "agent": lambda path: agent_settings.load({"config": str(path)}, {}),
    "helper": helper_settings.load,
    "control plane": lambda path: settings_loader.load({}, {}, path),
    "secret": lambda path: settings.read_secret("NANNY_SECRET_KEY_FILE", str(path), "secret_key"),
    "policy": lambda path: policy.load(str(path)),
    "login": session.read_login,
}


@pytest.mark.parametrize("reader", READERS)
def test_an_unusable_file_is_refused_with_the_cause(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reader: str
) -> None:
    monkeypatch.setattr(file_ownership, "check_path", lambda _path: None)
    file = tmp_path / "file"
    file.write_text("# a comment\n", "utf-16")
    with pytest.raises(SettingsError, match=r"in UTF-16, .* save it as UTF-8"):
        READERS[reader](file)
    os.truncate(file, 2**40)  # sparse, and larger than any memory
    with pytest.raises(SettingsError, match="limit of 1 MiB"):
        READERS[reader](file)


def test_a_huge_manifest_is_not_unpacked(tmp_path: Path) -> None:
    member = tarfile.TarInfo(backup.MANIFEST)
    member.size = backup.MANIFEST_CAP + 1
    file = tmp_path / "backup.tar"
    file.write_bytes(member.tobuf())
    os.truncate(file, 2 * backup.MANIFEST_CAP)
    with pytest.raises(SettingsError, match="limit of 256 MiB"):
        backup.unpack(file, tmp_path / "into")
    assert not (tmp_path / "into").exists()


def test_settings_in_utf16_are_converted_when_a_backup_is_read(tmp_path: Path) -> None:
    contents = {
        "machine/control.toml": "port = 1\n".encode("utf-16"),
        "machine/key": b"\xff\xfe\0",
        backup.MANIFEST: b"{}",
    }
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in contents.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    packed.seek(0)
    digests, files = backup._extract(packed, tmp_path)
    assert {name: file.content for name, file in files.items()} == {"control.toml": b"port = 1\n", "key": b"\xff\xfe\0"}
    assert digests == {name: hashlib.sha256(content).hexdigest() for name, content in contents.items()}
