"""Pass a run's token from the supervisor to Ansible without ansible-runner.

ansible-runner writes its environment into a file, and closes all descriptors of its child. So the supervisor removes
the token from it, and this program reads it from the initial environment of the supervisor: proc(5), environ.
"""

import os
import sys
from pathlib import Path

#: The variable from which the collection reads its token.
TOKEN = "NANNY_OPS_TOKEN"  # noqa: S105  the name, no token


def read_token(environ: Path) -> dict[str, str]:
    """Return the token's variable from a process's initial environment, empty if it has none."""
    pairs = (entry.partition(b"=") for entry in environ.read_bytes().split(b"\0"))
    return {name.decode(): value.decode() for name, _, value in pairs if name == TOKEN.encode()}


def main() -> None:
    """Execute ansible-playbook with the same arguments and the parent's token."""
    program = str(Path(sys.executable).parent / "ansible-playbook")
    given = os.environ | read_token(Path(f"/proc/{os.getppid()}/environ"))
    os.execve(program, [program, *sys.argv[1:]], given)  # noqa: S606  replaces this process; none is started


if __name__ == "__main__":
    main()
