"""Programs that the demo keeps running: started in sessions of their own, ended with everything they started."""

import contextlib
import os
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from nanny_ops.errors import MachineError, ProgramTimeout

#: Seconds a program gets to end by itself.
GRACE = 25
#: Characters of its output that an error shows.
MAX_SHOWN = 2000


class Child:
    """One running program; what it writes goes to a file."""

    def __init__(
        self, name: str, argv: Sequence[str], environ: Mapping[str, str], log: Path, stdin: Path = Path(os.devnull)
    ) -> None:
        """Start it; it reads a file, by default an empty one."""
        self.name, self.log = name, log
        with log.open("ab") as out, stdin.open("rb") as source:
            self._process = subprocess.Popen(
                list(argv), env=dict(environ), stdin=source, stdout=out, stderr=out, start_new_session=True
            )

    @property
    def running(self) -> bool:
        """Return whether it still runs."""
        return self._process.poll() is None

    def output(self) -> str:
        """Return what it has written so far."""
        return self.log.read_text(errors="replace")

    def failure(self, what: str) -> str:
        """Return a message with the end of its output, since the log is removed with the demo."""
        output = self.output()[-MAX_SHOWN:].rstrip()
        return f"{self.name} {what}. " + (f"The end of its output:\n{output}" if output else "It has printed nothing.")

    def await_line(self, pattern: str, deadline: float) -> str:
        """Return the first line that holds a text, within ``deadline`` seconds. Raises MachineError."""
        until = time.monotonic() + deadline
        while time.monotonic() < until:
            for line in self.output().splitlines():
                if pattern in line:
                    return line
            if not self.running:
                raise MachineError(self.failure("ended early"))
            time.sleep(0.05)
        raise ProgramTimeout(self.failure(f"did not get ready within {deadline:.0f} seconds"))

    def await_end(self, deadline: float) -> None:
        """Wait until it has exited successfully. Raises MachineError or ProgramTimeout."""
        try:
            code = self._process.wait(deadline)
        except subprocess.TimeoutExpired:
            raise ProgramTimeout(self.failure(f"did not end within {deadline:.0f} seconds")) from None
        if code:
            raise MachineError(self.failure("failed"))

    def end(self, grace: float = GRACE) -> None:
        """Stop it; kill it if it has not exited after ``grace`` seconds."""
        if not self.running:
            return
        self._process.terminate()
        try:
            self._process.wait(grace)
        except subprocess.TimeoutExpired:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait(GRACE)

    def kill_with_descendants(self) -> None:
        """Kill it and all that it has started, also in other sessions."""
        import psutil  # 'lab --help' works without the extra

        if not self.running:
            return
        own = psutil.Process(self._process.pid)
        for process in (own, *own.children(recursive=True)):
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()
        self._process.wait(GRACE)


class Children:
    """All child processes of the demo; they are ended in reverse order."""

    def __init__(self, logs: Path) -> None:
        """Write the logs below this directory."""
        self._logs = logs
        self._children: list[Child] = []

    def start(
        self, name: str, argv: Sequence[str], environ: Mapping[str, str], stdin: Path = Path(os.devnull)
    ) -> Child:
        """Start a program and keep it."""
        child = Child(name, argv, environ, self._logs / f"{name}.log", stdin)
        self._children.append(child)
        return child

    def run(
        self,
        name: str,
        argv: Sequence[str],
        environ: Mapping[str, str],
        deadline: float,
        stdin: Path = Path(os.devnull),
    ) -> None:
        """Run a program to its end, within ``deadline`` seconds. Raises MachineError or ProgramTimeout."""
        child = self.start(name, argv, environ, stdin)
        child.await_end(deadline)
        self.forget(child)

    def check(self) -> None:
        """Raise MachineError if a child has exited unexpectedly."""
        for child in self._children:
            if not child.running:
                raise MachineError(child.failure("has ended"))

    def last_words(self) -> str:
        """Return the end of the output of each child."""
        return "".join(f"\n{child.failure('still runs')}" for child in self._children)

    def forget(self, child: Child) -> None:
        """Stop expecting a child to run."""
        self._children.remove(child)

    def end(self) -> None:
        """Stop all children."""
        threads = [threading.Thread(target=child.end) for child in reversed(self._children)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()


@contextlib.contextmanager
def nursery(logs: Path) -> Iterator[Children]:
    """Keep children until the block ends."""
    children = Children(logs)
    try:
        yield children
    finally:
        children.end()


def show(argv: Sequence[str], environ: Mapping[str, str], deadline: float) -> int:
    """Run a program in the foreground and return its exit code. Raises ProgramTimeout."""
    try:
        return subprocess.run(list(argv), env=dict(environ), timeout=deadline, check=False).returncode
    except subprocess.TimeoutExpired:
        raise ProgramTimeout(f"{shlex.join(argv)} did not end within {deadline:.0f} seconds.") from None
