"""Archives are unpacked on every supported Python."""

import io
import os
import tarfile
from pathlib import Path

from release.archive import unpack


def test_files_keep_their_mode_and_belong_to_the_caller(tmp_path: Path) -> None:
    member = tarfile.TarInfo("bin/run")
    member.size, member.mode, member.uid = 2, 0o755, 4242
    with tarfile.open(tmp_path / "a:b.tar.gz", "w:gz") as archive:
        archive.addfile(member, io.BytesIO(b"hi"))
    unpack(tmp_path / "a:b.tar.gz", tmp_path / "new/folder")
    file = tmp_path / "new/folder/bin/run"
    assert (file.read_bytes(), file.stat().st_mode & 0o777, file.stat().st_uid) == (b"hi", 0o755, os.geteuid())
