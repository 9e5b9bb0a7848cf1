"""Read and replace the file of a policy, which the agent must be able to read at every moment."""

import os
import stat
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from nanny_ops.cli.node.join import installation
from nanny_ops.cli.node.join.step import must
from nanny_ops.errors import MachineError
from nanny_ops.machine.system import atomic_file
from nanny_ops.machine.trust import policy
from nanny_ops.machine.trust.policy import Policy


def load(file: Path) -> Policy:
    """Return the policy in a file, or the one that applies without it. Raises SettingsError."""
    return policy.load(str(file) if file.exists() else "")


def parse(text: str) -> Policy:
    """Return the policy that a file with this text has. Raises SettingsError."""
    with _saved(text) as path:
        return policy.load(path)


def refusal_by_agent(text: str) -> str:
    """Return why the installed agent, which may be older than this program, rejects a policy; empty if it does not."""
    if not installation.PROGRAM.exists():
        return ""
    with _saved(text) as path:
        try:
            must(str(installation.PROGRAM), "policy", "--policy-file", path)
        except MachineError as error:
            return error.message.replace(path, "the new policy")
    return ""


@contextmanager
def _saved(text: str) -> Iterator[str]:
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix="policy-", suffix=".toml") as file:
        file.write(text)
        file.flush()
        yield file.name


def replace(file: Path, text: str) -> None:
    """Replace a policy by one rename; its owner and mode stay, and so does a link to it. Raises OSError."""
    target = file.resolve()
    target.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    draft = target.with_name(f".{target.name}.{os.getpid()}")
    atomic_file.replace(draft, text.encode())
    try:
        if target.exists():
            former = target.stat()
            os.chown(draft, former.st_uid, former.st_gid)
            draft.chmod(stat.S_IMODE(former.st_mode))
        else:
            draft.chmod(0o644)
        draft.replace(target)
    finally:
        draft.unlink(missing_ok=True)
    atomic_file.sync_folder(target.parent)
