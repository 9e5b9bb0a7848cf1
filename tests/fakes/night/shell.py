"""The programs of a simulated guest: each command that a job sends there is recognized and answered."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache

from nanny_ops.machine import qemu_client
from nanny_ops.machine.procedure import disk_space, probe_checks
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets import container_scripts
from nanny_ops.patch_scripts.assembled import NEXT_BOOT_END, next_boot_script
from tests.fakes import question_round
from tests.fakes.night import application, data, health
from tests.fakes.night.apt import Apt
from tests.fakes.night.guest import Inside, Run

_KIB = 4_194_304
_SPACE = """Filesystem 1024-blocks Used Available Capacity Mounted on
/dev/root {size} {used} {free} {share}% /
== inodes
Filesystem Inodes IUsed IFree IUse% Mounted on
/dev/root 262144 30000 232144 12% /
== mounts
/dev/root / ext4 rw 0 0
== remount
== docker
"""


def done(code: int | None = 0, stdout: bytes | str = b"", stderr: bytes | str = b"") -> ProcessResult:
    """Return the end of a program."""
    return ProcessResult(
        argv=(),
        exit_code=code,
        stdout=stdout.encode() if isinstance(stdout, str) else stdout,
        stderr=stderr.encode() if isinstance(stderr, str) else stderr,
    )


def bare(argv: Sequence[str]) -> list[str]:
    """Return a command without the ``env`` and ``timeout`` before it."""
    words = list(argv)
    if words[0] == "env":
        words = words[1:]
        while words[0] == "-i" or "=" in words[0]:
            words = words[1:]
    return words[4:] if words[0] == "timeout" else words


@cache
def _profile_script() -> str:
    return probe_checks.profile_query().argv[2]


@dataclass
class Shell:
    """The shell of one guest."""

    guest: Inside

    def run(self, argv: Sequence[str], stdin: bytes = b"") -> ProcessResult:
        """Run a short command. One that is not known counts as a crash, so that the simulation is taught it."""
        words = bare(argv)
        if question_round.is_round(words):
            return question_round.answer(words, self.run)
        if words[:2] == ["sh", "-c"] and "set_pins" in words[2]:
            return self._set_pins(words[4:])
        if words[:2] == ["sh", "-c"]:
            result = self._keep_script(words[2], words[4:], stdin) or self._inspect(words[2], words[3:])
        else:
            result = self._program(words)
        if result is None:
            self.guest.stage.crash(f"the simulated guest does not know the command {words!r:.300}")
            return done(127)
        return result

    def begin(self, folder: str, command: Sequence[str]) -> Run:
        """Start the patch script or the updater that lies in a folder, unless it was started."""
        guest, path = self.guest, f"{folder}/script"
        if folder not in guest.runs:
            run = guest.runs[folder] = Run()
            arguments = command[command.index(path) + 1 :]
            if "-updater-" in folder:
                run.task = guest.stage.begin(application.update(guest, run))
            else:
                run.task = guest.stage.begin(Apt(guest, run, guest.files[path], arguments).main())
        return guest.runs[folder]

    def _set_pins(self, arguments: list[str]) -> ProcessResult:
        disk, entries = self.guest.disk, [argument.split("=") for argument in arguments]
        if arguments[:1] == ["holds"]:
            holds = [entry for entry in entries if entry[0] in {"hold", "keep-hold"}]
            disk.holds = [pattern for kind, pattern in holds if kind == "hold" or pattern in disk.holds]
            entries = [entry for entry in entries[1:] if entry not in holds]
        disk.pins = [
            (name, version) for kind, name, version in entries if kind == "add" or (name, version) in disk.pins
        ]
        lines = [f"{name} {version}\n" for name, version in disk.pins]
        return done(0, "".join([*lines, *(f"hold {pattern} pinned\n" for pattern in disk.holds)]))

    def _program(self, words: list[str]) -> ProcessResult | None:
        guest = self.guest
        match words:
            case ["rm", "-rf", "--", folder]:
                guest.runs.pop(folder, None)
                guest.files.pop(f"{folder}/script", None)
                return done()
            case ["chmod", *_] | ["true"]:
                return done()
            case ["systemctl", "is-active", "--", unit]:
                return done(0, "active\n") if unit != guest.unit or guest.serves else done(3, "failed\n")
            case ["sha256sum", path]:
                return done(0, hashlib.sha256(guest.files.get(path, b"")).hexdigest())
            case ["cat", "/proc/1/stat"]:
                return done(0, f"1 (systemd) S {'0 ' * 18}{int(100 * ((guest.started_at or 0) + 10**6))} 0")
            case ["cat", path] if path.endswith("/code"):
                return done(0, str(guest.runs[path.removesuffix("/code")].code))
        return None

    def _keep_script(self, text: str, arguments: list[str], stdin: bytes) -> ProcessResult | None:
        """Answer the commands that copy, start, watch and end a script."""
        files = self.guest.files
        if text == container_scripts.PREPARE:
            return done()
        if text == container_scripts.RECEIVE:
            files[f"{arguments[0]}/script"] = stdin
            return done(0, f"sha256 {hashlib.sha256(stdin).hexdigest()}\ninterpreter yes\n")
        if text.endswith(container_scripts.VERIFY):
            return done(0, f"sha256 {hashlib.sha256(files[arguments[0]]).hexdigest()}\ninterpreter yes\n")
        if text.startswith('cat "$1" >> "$2"'):
            files[arguments[1]] += files.pop(arguments[0])
            return done()
        if text == qemu_client.BEGIN:
            self.begin(arguments[0], arguments)
            return done()
        if text == container_scripts.HALT:
            self.guest.end_script(arguments[0], 143)
            return done()
        if text in (container_scripts.RUN_STATE, qemu_client.POLL):
            return self._state(text, arguments)
        return None

    def _state(self, text: str, arguments: list[str]) -> ProcessResult:
        run = self.guest.runs.get(arguments[0], Run(is_gone=True))
        state = "gone" if run.is_gone else "running" if run.code is None else "ended"
        if text == container_scripts.RUN_STATE:
            return done(0, state)
        codes = {"gone": qemu_client.GONE, "running": qemu_client.RUNNING, "ended": qemu_client.ENDED}
        return done(codes[state], run.stdout[int(arguments[1]) :], run.stderr[int(arguments[2]) :])

    def _inspect(self, text: str, words: list[str]) -> ProcessResult | None:
        """Answer the commands that look at the guest; ``words`` begin with the name of the script."""
        if text.endswith(next_boot_script()):
            return done(0, f"{NEXT_BOOT_END}\n")
        if text == disk_space.QUERY:
            used = _KIB if self.guest.lacks_room() else _KIB // 4
            return done(0, _SPACE.format(size=_KIB, used=used, free=_KIB - used, share=100 * used // _KIB))
        match words:
            case ["data-copy", path, *_]:
                return done(data.copy(self.guest, path))
            case ["data-preserve", path, new_path]:
                return done(data.move(self.guest, path, new_path))
        if words[-1:] == [disk_space.STORAGE_FREE]:
            return done(0)
        if text.endswith('/var/lib/nanny-ops-updater"') or words[-1:] == ["/proc/self/attr/current"]:
            return done(0)
        if text == _profile_script():
            return done(0, "\n".join(health.profile(self.guest)) + "\n")
        lines = health.answer(self.guest, words[0], words[1:]) if words else None
        if lines is not None:
            return done(0, "".join(f"{line}\n" for line in lines))
        if "is-system-running" in text:
            return done(0 if self.guest.is_booted else 1)
        return None
