"""A place in which the installer runs programs as root: this machine, or a container of this node."""

import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Self

from nanny_ops.errors import MachineError
from nanny_ops.installer import answer
from nanny_ops.machine.run import DEFAULT_CAP, ProcessResult, run, run_to_files

#: Neither ``su`` nor ``pct exec`` gives all of these.
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: Seconds for a question to a program, and for one that downloads, installs or copies.
SHORT, LONG = 180.0, 3600.0
#: Lines of a failed program's output that are shown, and characters of each.
SHOWN_LINES, SHOWN_WIDTH = 15, 500
#: A shell reports a program that a signal has ended with a higher exit code.
KILLED = 128


@dataclass(frozen=True)
class Host:
    """Runs programs with an environment of its own; ``enter`` is the command that leads into a container."""

    environ: Mapping[str, str]
    enter: tuple[str, ...] = ()

    @classmethod
    def local(cls, environ: Mapping[str, str]) -> Self:
        """Return this machine. Of the caller's variables only PATH is kept: NANNY_URL would mislead the commands."""
        path = ":".join(filter(None, (environ.get("PATH"), SYSTEM_PATH)))
        return cls({"PATH": path, "HOME": "/root", "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"})

    def inside(self, vmid: int) -> Self:
        """Return a container of this node."""
        return replace(self, enter=("pct", "exec", str(vmid), "--", "env", f"PATH={SYSTEM_PATH}"))

    def run(self, *argv: str, stdin: bytes | None = None, timeout: float = SHORT) -> ProcessResult:
        """Run a program, which may fail. Raises ProgramMissing."""
        return run([*self.enter, *argv], stdin=stdin, timeout=timeout, env=self.environ)

    def must(self, *argv: str, stdin: bytes | None = None, timeout: float = SHORT) -> str:
        """Return what a program prints. Raises MachineError with the end of its output if it fails."""
        done = self.run(*argv, stdin=stdin, timeout=timeout)
        if done.exit_code != 0:
            how = f"did not end within {timeout:.0f} seconds" if done.timed_out else "failed"
            raise MachineError(f"'{' '.join(argv[:3])}' {how}:\n{last_words(done)}")
        return done.stdout.decode(errors="replace").strip()

    def follow(self, script: str, stdin: bytes, show: Callable[[str], None]) -> bool:
        """Run a shell script, show its lines as they come, and return whether it worked."""
        with tempfile.TemporaryDirectory() as scratch:
            log, shown = Path(scratch, "output"), 0

            def show_new() -> bool:
                nonlocal shown
                lines = log.read_text(errors="replace").split("\n")[:-1]
                for line in lines[shown:]:
                    show(line)
                shown = len(lines)
                return False

            done = run_to_files(
                [*self.enter, "sh", "-c", f"exec 2>&1\n{script}"],
                stdin=stdin,
                stdout=log,
                stderr=Path(scratch, "errors"),
                stopping=show_new,
                cap=DEFAULT_CAP,
                timeout=LONG,
                env=self.environ,
            )
            show_new()
        return done.exit_code == 0

    def succeeds(self, *argv: str) -> bool:
        """Return whether a program exists and ends with 0. Raises MachineError if it was killed or has not run.

        The exit code is printed where the program runs, since lxc-attach ends with 1 for its own failures too.
        """
        done = self.run("sh", "-c", '"$@" >/dev/null; echo $?', "sh", *argv)
        code = done.stdout.strip()
        if done.exit_code != 0 or not code.isdigit() or int(code) > KILLED:
            raise MachineError(f"'{' '.join(argv[:3])}' gave no answer:\n{last_words(done)}")
        return code == b"0"

    def has(self, program: str) -> bool:
        """Return whether a program is installed."""
        return self.succeeds("sh", "-c", 'command -v "$0"', program)

    def read(self, path: str) -> str:
        """Return a file's text, empty if there is no such file. Raises MachineError."""
        done = self.run("sh", "-c", 'test ! -e "$0" || cat "$0"', path)
        if done.exit_code != 0:
            raise MachineError(f"{path} cannot be read:\n{last_words(done)}")
        return done.stdout.decode(errors="surrogateescape")

    def files_in(self, directory: str) -> list[str]:
        """Return the names in a directory, none if there is no such directory. Raises MachineError."""
        return self.must("sh", "-c", 'test ! -e "$0" || ls -A "$0"', directory).splitlines()

    def rewrite(self, path: str, text: str) -> None:
        """Replace the text of a file atomically; owner and mode stay. Raises MachineError."""
        script = 'cp -p "$0" "$0.new" && cat >"$0.new" && sync "$0.new" && mv "$0.new" "$0"'
        self.must("sh", "-c", script, path, stdin=text.encode(errors="surrogateescape"))

    def write_program(self, path: str, text: str) -> None:
        """Create or replace an executable file atomically. Raises MachineError."""
        script = 'mkdir -p "$(dirname "$0")" && cat >"$0.new" && chmod 755 "$0.new" && mv "$0.new" "$0"'
        self.must("sh", "-c", script, path, stdin=text.encode())

    def addresses(self) -> list[str]:
        """Return its IP addresses, those of version 4 first, without loopback and link-local ones.

        Raises MachineError.
        """
        found = answer.listed(self.must("hostname", "-I").split(), "name")
        return sorted((one for one in found if not one.startswith("169.254.")), key=lambda one: ":" in one)


def last_words(done: ProcessResult) -> str:
    """Return the end of a program's output, marked so that it cannot pass for the installer's own words."""
    lines = (done.stdout + b"\n" + done.stderr).decode(errors="replace").splitlines()
    return "\n".join([f"  | {line[:SHOWN_WIDTH]}" for line in lines if line.strip()][-SHOWN_LINES:])
