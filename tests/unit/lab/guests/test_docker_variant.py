"""The lab's current Compose."""

from pathlib import Path

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.lab.guests.docker_variant import current_compose


def test_without_micromamba_the_message_names_it_and_nothing_is_cached(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(MachineError, match="Install micromamba"):
        current_compose(tmp_path)
    assert not [path for path in tmp_path.iterdir() if path.is_dir()]
