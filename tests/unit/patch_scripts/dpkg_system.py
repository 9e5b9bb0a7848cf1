"""A database of dpkg in a folder, for the shell of saved packages. ``df`` and the installation are stand-ins."""

import hashlib
import json
import os
import time
from pathlib import Path
from typing import Any

from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.programs import need_program
from tests.unit.patch_scripts.apt_parts import call

INSTALLED = "install ok installed"
#: The state that ``apt.sh`` sets up. These parts only read dpkg's database; ``settle`` and ``attempt`` would write it.
SETUP = f"""
folder=$work; . "{FOLDER}/common.sh"; trap - EXIT; work=$folder root=$folder; cd "$work"
for part in room apt_get apt_cause apt_cache apt_state apt_plan apt_repack saved save downgrade pins apt_save \
    apt_packages apt_downgrade apt_pins apt_stop overwritten apt_overwrite; do
    . "{FOLDER}/$part.sh"
done
eval "$(grep -e ^kernels= -e ^name_pattern= "{FOLDER}/apt.sh")"
self=apt.sh native=amd64 database=$work/dpkg status=$work/dpkg/status marks=/dev/null preference_parts=$work/preferences
dpkg=$(command -v dpkg) dry_run=false repair=false saving=true free=9000000
export DPKG_ADMINDIR=$database APT_CONFIG=$work/system.conf
df() {{ echo "disk 99999999 0 $free 1% /"; }}
apt() {{ :; }}
settle() {{ echo "dpkg $*"; }}
attempt() {{ echo "apt-get $*"; }}
sync() {{ :; }}
update_origins() {{ :; }}
replaced_together() {{ :; }}
: >used-sets
known >known; installed known >before
"""


class System:
    """Its folder is both the root and the working folder of the script."""

    def __init__(self, root: Path) -> None:
        self.root, self.info, self.saved = root, root / "dpkg/info", root / "var/cache/nanny-saved-packages"
        self.info.mkdir(parents=True)
        self._stanzas: dict[str, str] = {}
        for folder in ("apt/apt.conf.d", "apt/sources.list.d", "var/lib/apt/lists/partial"):
            (root / folder).mkdir(parents=True)
        (root / "system.conf").write_text(
            f'Dir "{root}/"; Dir::Etc "{root}/apt/"; Dir::Etc::preferences "{root}/own";\n'
            f'Dir::State::status "{root}/dpkg/status";\n'
            f'Dir::Etc::preferencesparts "{root}/preferences"; Dir::Cache::pkgcache ""; Dir::Cache::srcpkgcache "";\n'
            'APT::Architecture "amd64"; APT::Architectures { "amd64"; "i386"; }; APT::Sandbox::User "root";\n'
        )

    def install(
        self, name: str, version: str, *more: str, state: str = INSTALLED, files: tuple[Path, ...] = ()
    ) -> None:
        """Enter a package, with ``more`` lines of its stanza."""
        lines = [f"Package: {name}", f"Status: {state}", "Architecture: all", f"Version: {version}", *more]
        self._stanzas[name] = "\n".join([*lines, "Maintainer: nobody", "Description: none\n\n"])
        (self.info / f"{name}.list").write_text("".join(f"{path}\n" for path in ("/.", *files)))

    def save(self, name: str, version: str, *, source: str = "", days_ago: float = 0, kib: int = 1) -> str:
        """Put random bytes in the place of a saved package, with their checksum beside them; return that."""
        folder, content = self.saved / f"{source or name}_{version}", os.urandom(kib * 1024)
        folder.mkdir(parents=True, exist_ok=True)
        checksum = hashlib.sha256(content).hexdigest()
        (folder / f"{name}_{version}.deb").write_bytes(content)
        (folder / f"{name}_{version}.deb.sha256").write_text(f"{checksum}\n")
        os.utime(folder, (time.time() - days_ago * 86_400,) * 2)
        return checksum

    def files(self) -> list[str]:
        """Return the saved packages, such as ``app_1``."""
        return sorted(path.stem for path in self.saved.rglob("*.deb"))

    def environment(self) -> dict[str, str]:
        """Return the variables with which the real apt and dpkg-query read this system."""
        return {"PATH": "/usr/bin:/bin", "APT_CONFIG": f"{self.root}/system.conf", "DPKG_ADMINDIR": f"{self.root}/dpkg"}

    def write_status(self) -> None:
        """Write the entered packages into dpkg's database."""
        (self.root / "dpkg/status").write_text("".join(self._stanzas.values()))

    def run(self, text: str) -> list[str]:
        """Run shell text, and return the lines that it prints."""
        self.write_status()
        return call(Path(need_program("dpkg-deb")).parent, (), SETUP + text, self.root)


def notes(lines: list[str]) -> list[dict[str, Any]]:
    """Return the notes in an output."""
    return [json.loads(line.partition(" ")[2]) for line in lines if line.startswith("nanny-note ")]
