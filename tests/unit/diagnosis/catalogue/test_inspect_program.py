"""The built-in command inspect-program."""

import subprocess
from pathlib import Path

from nanny_ops.diagnosis.catalogue.builtin import expand


def test_only_packages_interpreters_and_libraries_are_printed_and_nothing_is_run(tmp_path: Path) -> None:
    script, plain = tmp_path / "script", tmp_path / "plain"
    script.write_text(f"#!/usr/bin/env sh -c hidden\ntouch {tmp_path}/ran\nlibhidden.so.1\n")
    script.chmod(0o755)
    plain.write_text("#!/hidden\n")
    call = expand(["inspect-program", str(script), str(plain), str(tmp_path), "/bin/ls"])
    lines = subprocess.run(call, capture_output=True, text=True, check=True).stdout.splitlines()
    assert lines[0] == "#!/usr/bin/env sh"
    assert lines[1].partition(":")[0] == "coreutils"
    assert "libc.so.6" in lines
    assert "hidden" not in str(lines)
    assert not (tmp_path / "ran").exists()
