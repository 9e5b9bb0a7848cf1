"""The warnings that parts of a patch script print on a pretended system."""

from collections.abc import Mapping
from pathlib import Path

from nanny_ops.machine.packages.note import read
from nanny_ops.protocol.patch_report import Caution
from tests.unit.patch_scripts.apt_parts import call

DEBIAN = 'ID=debian\nVERSION_ID="13"\nVERSION_CODENAME=trixie\n'
UBUNTU = 'ID=ubuntu\nVERSION_ID="24.04"\nVERSION_CODENAME=noble\n'


def printed(awk: Path, folder: Path, parts: tuple[str, ...], text: str, files: Mapping[str, str]) -> list[str]:
    """Run shell text with ``folder`` as both ``$root`` and ``$work``, after these files were written into it."""
    for name, content in {"etc/os-release": DEBIAN, **files}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(content)
    places = "root=$work source_list=$work/etc/apt/sources.list source_parts=$work/etc/apt/sources.list.d/"
    return call(awk, ("common", *parts), f"trap - EXIT; work={folder}; {places}\n{text}", folder)


def cautions(lines: list[str]) -> list[Caution]:
    """Return the warnings among printed lines."""
    return read("\n".join(lines).encode()).cautions
