"""Processes and services in a folder, for the shell that decides restarts.

``/proc`` consists of plain files. ``systemctl``, ``rc-service`` and the init scripts are stand-ins that record calls.
"""

import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.machine.packages import note
from nanny_ops.patch_scripts.assembled import FOLDER
from tests.support.programs import need_program
from tests.unit.patch_scripts.apt_parts import call

HOST_NAMESPACE, CONTAINER_NAMESPACE = "pid:[4026531836]", "pid:[4026532500]"
KERNEL = "6.12.48-amd64"
#: The age of the system in clock ticks. A process that has started at this tick is newer than all files.
UPTIME = 1_000_000
OLD_LIBRARY = "7f00-7f01 r-xp 00000000 08:01 42 /usr/lib/libssl.so.3 (deleted)"
#: Each property of a unit is a line in ``units/NAME``. As with systemd, an unknown unit has empty properties.
SYSTEMCTL = r"""#!/bin/sh
verb=$1 keys=''
shift
while [ $# -gt 0 ]; do
    case $1 in -p) keys="$keys|$2" && shift 2 ;; --) shift && break ;; *) break ;; esac
done
cd "${0%/bin/*}/units" || exit 1
if [ "$verb" != show ]; then exec ../bin/act "$verb" "$1"; fi
case $keys in '|Id,After') keys='|Id|After' && set -- * ;; esac
for unit; do
    [ ! -f "$unit" ] || while read -r line; do
        case "$keys|" in *"|${line%%=*}|"*) echo "$line" ;; esac
    done <"$unit"
    [ $# -eq 1 ] || echo
done
"""
#: Records a call, and runs the file ``effects/NAME``, which ends the old process or fails.
ACT = r"""#!/bin/sh
cd "${0%/bin/*}" || exit 1
echo "$1 $2" >>calls
[ ! -f "effects/$2" ] || . "./effects/$2"
"""
SETUP = f"""
folder=$work; . "{FOLDER}/common.sh"; trap - EXIT; root=$folder work=$folder/work PATH=$folder/bin:$PATH
for part in next_boot boot_report loaded_code services init_scripts apt_policy apt_inventory apt_report; do
    . "{FOLDER}/$part.sh"
done
self=apt.sh name_pattern='.*' partly='' database=$root/dpkg
eval "$(grep ^kernels= "{FOLDER}/apt.sh")"
[ ! -d "$root/proc/job" ] || ln -s job "$root/proc/$$"
for step in use_proxy report_system report_profile report_next_boot next_kernel sleep; do eval "$step() {{ :; }}"; done
uname() {{ echo {KERNEL}; }}
: >"$work/known"
"""


@dataclass(frozen=True)
class Run:
    """What one run has reported, and the commands that it has given to services."""

    notes: note.Notes
    calls: list[str]
    lines: list[str]

    @property
    def left(self) -> dict[str, str]:
        """Return each service that still runs old code, with the reason."""
        return {service.name: service.why for service in self.notes.stale}


class ServiceSystem:
    """A machine with systemd, OpenRC or plain init scripts; its folder is the root directory of the script."""

    def __init__(self, root: Path, init: str = "systemd", namespace: str = HOST_NAMESPACE) -> None:
        self.root, self._namespace, self._last_pid = root, namespace, 9_000_000  # above the limit of Linux
        for folder in ("work", "units", "effects", "dpkg/info", "usr", "etc/init.d"):
            (root / folder).mkdir(parents=True)
        self.write("bin/act", ACT)
        self.write("bin/systemctl", SYSTEMCTL)
        self.write("bin/rc-service", f'#!/bin/sh\n[ $# = 3 ] && exec {root}/bin/act "$1 $3" "$2"\nexit 1\n')
        self.write("proc/stat", "btime 1000\n")
        self.write("dpkg/info/libssl3:amd64.list", "/usr/lib/libssl.so.3\n")
        if init != "sysvinit":
            self.write("run/systemd/system/marker" if init == "systemd" else "run/openrc/softlevel", "default\n")
        self.process("sh", pid="self", maps="", started=UPTIME)
        self.process("init", pid=1, maps="-", parent=0)

    def write(self, path: str, text: str) -> Path:
        """Write a file below the root directory; a script becomes executable."""
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755 if text.startswith("#!") else 0o644)
        return file

    def process(
        self,
        name: str,
        group: str = "/",
        *,
        pid: int | str = 0,
        maps: str = OLD_LIBRARY,
        argv: Sequence[str] = (),
        program: str = "",
        environment: Mapping[str, str] | None = None,
        namespace: str = "",
        parent: int | str = 1,
        session: int = 0,
        started: int = 0,
    ) -> Path:
        """Add a process, by default with a replaced library, and return its folder."""
        self._last_pid += 1
        folder = self.root / "proc" / str(pid or self._last_pid)
        shutil.rmtree(folder, ignore_errors=True)
        (folder / "ns").mkdir(parents=True)
        files = {
            "stat": f"{folder.name} ({name}) S {parent} 0 {session}{' 0' * 15} {started}\n",
            "comm": f"{name}\n",
            "cgroup": f"0::{group}\n",
            "maps": f"{maps}\n",
            "cmdline": "".join(f"{word}\0" for word in argv),
            "environ": "".join(f"{key}={value}\0" for key, value in (environment or {}).items()),
        }
        for file, text in files.items():
            (folder / file).write_text(text)
        links = {"exe": program or f"/usr/bin/{name}", "ns/pid": namespace or self._namespace}
        for link, target in (links | {"root": self.root, "cwd": self.root / "app"}).items():
            (folder / link).symlink_to(target)
        return folder

    def unit(self, name: str, *, is_stale: bool = True, on_restart: str | None = None, **properties: str) -> None:
        """Add a running service of systemd. ``on_restart`` is shell text that replaces the end of the old process."""
        folder = self.process(name, f"/system.slice/{name}.service", maps=OLD_LIBRARY if is_stale else "")
        values = {"Id": f"{name}.service", "ActiveState": "active", "MainPID": folder.name} | properties
        self.write(f"units/{name}.service", "".join(f"{key}={value}\n" for key, value in values.items()))
        self.write(f"effects/{name}.service", f": >{folder}/maps" if on_restart is None else on_restart)

    def init_script(self, name: str, *, status: str = "true") -> Path:
        """Add a stale daemon with a PID file and an init script; ``status`` is the command that tells its state."""
        folder = self.process(f"{name}d")
        self.write(f"run/{name}.pid", f"{folder.name}\n")
        self.write(f"effects/{name}", f": >{folder}/maps")
        act = f'{self.root}/bin/act "$1" {name}'
        self.write(f"etc/init.d/{name}", f'#!/bin/sh\nif [ "$1" = status ]; then {status}; else {act}; fi\n')
        return folder

    def shell(self, text: str) -> Run:
        """Run shell text after the parts of the script were read."""
        calls = self.write("calls", "")
        need_program("setsid")
        lines = call(Path(need_program("awk")).parent, (), SETUP + text, self.root)
        return Run(note.read("\n".join([*lines, "[]"]).encode()), calls.read_text().splitlines(), lines)

    def patch(self, options: str = "--restart-services", before: str = "") -> Run:
        """Run the end of a successful patch with apt; ``before`` is shell text that changes its state."""
        return self.shell(
            f'set -f; options {options}; set +f\n{before}\nreport_services true report_restarts\necho "$not_back"'
        )
