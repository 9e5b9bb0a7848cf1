"""The files of a sealed guest's system, and the counters of its kernel."""

import os
import time
from pathlib import Path

from nanny_ops.lab.guests.simulated import SEALED, SimulatedGuest

#: Clock ticks per second, the guest's processors, and the seconds for which its kernel has run when it is sealed.
TICKS, CORES, UPTIME = 100, 2, 3 * 86_400
#: The ID of the process that reads ``/proc``; diagnoses take its start for the present time.
READER = 30_000
_FILES = {
    "etc/fstab": "",
    "etc/hosts": "127.0.0.1 localhost\n",
    "etc/resolv.conf": "nameserver 192.0.2.1\n",
    "proc/1/cmdline": "/sbin/init\0",
    "proc/1/limits": "Max open files            1024                 524288               files\n",
    "proc/locks": "",
    "proc/meminfo": "MemTotal: 2097152 kB\nMemFree: 1572864 kB\nMemAvailable: 1835008 kB\nCached: 262144 kB\n"
    "Shmem: 0 kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\n",
    "proc/mounts": "/dev/simulated / ext4 rw 0 0\n",
    "proc/net/dev": "",
    "proc/net/route": "",
    "proc/self/mountinfo": "20 1 252:1 / / rw - ext4 /dev/simulated rw\n",
    "proc/self/uid_map": "0 0 4294967295\n",
    "proc/sys/net/ipv4/ip_local_port_range": "32768\t60999\n",
    "proc/vmstat": "pswpin 0\npswpout 0\npgmajfault 0\n",
    "var/lib/dpkg/status": "",
}


def seal(guest: SimulatedGuest) -> None:
    """Give a simulated guest a system of its own, so that it answers nothing with this host's."""
    for folder in ("proc/1/fd", "proc/self/fd", "var/lib/dpkg/info", "var/lib/dpkg/updates"):
        (guest.rootfs / folder).mkdir(parents=True, exist_ok=True)
    write_files(guest, {**_FILES, SEALED: str(time.time() - UPTIME)})
    guest.write_packages(guest.packages())
    installed_at = time.time() - 90 * 86_400  # a diagnosis suspects the settings that have changed lately
    for path in (guest.rootfs / "etc").iterdir():
        os.utime(path, (installed_at, installed_at), follow_symlinks=False)
    for program in Path(__file__).with_name("programs").iterdir():
        guest.add_program(program.name, program.read_text())
    advance_counters(guest)
    guest.simulate_proc({})


def start_endless_loop(guest: SimulatedGuest, pid: int, name: str) -> None:
    """Add a process that keeps a core busy and does nothing else, until the guest's next boot."""
    files = {
        "stat": _stat(pid, name, "R", started=round(guest.kernel_uptime() * TICKS), used=0),
        "comm": f"{name}\n",
        "cmdline": f"{name}\0",
        "cgroup": "0::/\n",
        "io": "rchar: 4096\nwchar: 0\nread_bytes: 4096\nwrite_bytes: 0\n",
        "status": "RssAnon:\t4096 kB\nvoluntary_ctxt_switches:\t1\n",
    }
    write_files(guest, {f"proc/{pid}/{file}": text for file, text in files.items()})


def advance_counters(guest: SimulatedGuest) -> None:
    """Write the present uptime, load and processor times; each runnable process has had a core since its start."""
    now = round(guest.kernel_uptime() * TICKS)
    files = {f"proc/{READER}/stat": _stat(READER, "grep", "S", started=now, used=0)}
    used = []
    for path in guest.rootfs.glob("proc/[0-9]*/stat"):
        pid, name, state, *numbers = path.read_text().split()
        if state == "R":
            started = int(numbers[18])
            used.append(now - started)
            files[f"proc/{pid}/stat"] = _stat(int(pid), name.strip("()"), state, started=started, used=used[-1])
    busy, idle = sum(used), CORES * now - sum(used)
    cores = "".join(f"cpu{core} {busy // CORES} 0 0 {idle // CORES} 0 0 0 0 0 0\n" for core in range(CORES))
    files["proc/stat"] = f"cpu  {busy} 0 0 {idle} 0 0 0 0 0 0\n{cores}"
    files["proc/uptime"] = f"{now / TICKS:.2f} {idle / TICKS:.2f}\n"
    files["proc/loadavg"] = f"{len(used):.2f} {len(used):.2f} {len(used):.2f} 1/10 {READER}\n"
    write_files(guest, files)


def write_files(guest: SimulatedGuest, files: dict[str, str]) -> None:
    """Write texts by their paths, which have no leading slash."""
    for name, text in files.items():
        path = guest.rootfs / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def _stat(pid: int, name: str, state: str, *, started: int, used: int) -> str:
    return f"{pid} ({name}) {state} 1{' 0' * 9} {used} 0 0 0 20 0 1 0 {started} 0 1024{' 0' * 28}\n"
