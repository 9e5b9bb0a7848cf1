"""``./run images``."""

from pathlib import Path

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.lab.guests import lxc
from tests.support.machines import images


@pytest.fixture(autouse=True)
def _made(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def fail(_cache: Path) -> Path:
        raise MachineError("debootstrap failed: no network")

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(lxc, "missing", list)
    monkeypatch.setattr(images, "IMAGES", {"one": lambda cache: cache / "one", "broken": fail})


def test_each_image_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO")
    assert images.main(["one"]) == 0
    assert "image 1 of 1, one: ready after 0 s" in caplog.text


def test_a_failure_is_one_line(capsys: pytest.CaptureFixture[str]) -> None:
    assert images.main([]) == 1
    assert "images: debootstrap failed: no network" in capsys.readouterr().err


def test_an_unknown_name_is_refused_with_those_that_there_are(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as end:
        images.main(["two"])
    assert end.value.code == 2
    assert "there is no image two; there are: one, broken" in capsys.readouterr().err


def test_where_nothing_can_be_booted_the_reason_is_logged(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(lxc, "missing", lambda: ["Real containers need root; run as root or with sudo."])
    assert images.main([]) == 0
    assert "No images are made here: Real containers need root" in caplog.text
