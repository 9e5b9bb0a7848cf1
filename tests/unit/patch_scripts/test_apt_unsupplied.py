"""Which installed versions have no source, from the output of apt-cache policy."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.cautions import DEBIAN, printed

INDEXES = {"Debian": "500 http://deb.debian.org/debian trixie/main", "Vendor": "500 https://vendor.example/apt ./"}


def table(installed: str, versions: dict[str, str]) -> str:
    """Return the output for the package ``app``; ``versions`` has the origin of each, the newest version first."""
    text = "Package files:\n 100 /var/lib/dpkg/status\n     release a=now\n"
    text += "".join(f" {index} Packages\n     release o={origin},a=stable\n" for origin, index in INDEXES.items())
    text += f"Pinned packages:\napp:\n  Installed: {installed}\n  Candidate: {installed}\n  Version table:\n"
    for version, origin in versions.items():
        text += f" {'***' if version == installed else '   '} {version} 500\n"
        text += f"        {INDEXES[origin]} Packages\n" if origin else ""
        text += "        100 /var/lib/dpkg/status\n" if version == installed else ""
    return text


@pytest.mark.parametrize(
    ("installed", "versions", "has_source"),
    [
        ("2", {"2": "Vendor"}, True),
        ("2", {"3": "Debian", "2": ""}, True),
        ("2", {"2": ""}, False),
        pytest.param("2~vendor", {"2~vendor": "", "1": "Debian"}, False, id="Debian has only an older series"),
        pytest.param("2", {"2": "", "1": "Vendor"}, True, id="the vendor has withdrawn a version"),
        pytest.param("1+deb13u2", {"1+deb13u2": "", "1+deb13u1": "Debian"}, True, id="the mirror is behind"),
        pytest.param("1+deb12u2", {"1+deb12u2": ""}, False, id="the release has dropped it"),
    ],
)
def test_a_package_has_a_source_if_its_next_update_would_come_from_one(
    awk: Path, tmp_path: Path, installed: str, versions: dict[str, str], has_source: bool
) -> None:
    files = {"policy": table(installed, versions), "etc/os-release": DEBIAN}
    assert printed(awk, tmp_path, ("apt_policy", "apt_unsupplied"), "unsupplied", files) == (
        [] if has_source else ["app"]
    )
