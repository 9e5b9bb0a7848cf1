"""The options of ``nanny-agent join``, ``leave``, ``allow`` and ``withdraw``, whose code the daemon does not load."""

import argparse
import os

from nanny_ops.protocol.agents.join import ALLOWANCES
from nanny_ops.protocol.agents.policy import ALLOW_MAINTENANCE, FOLDER, FOLDER_FORM, POLICY_FEATURES

#: Seconds to wait for the first pending updates.
WAIT = 180


def add_options(command: argparse.ArgumentParser, name: str) -> None:
    """Add the options of the command with this name."""
    command.add_argument("--cluster", action="store_true", help="Do this on all nodes of the cluster, over SSH.")
    command.add_argument("--yes", "-y", action="store_true", help="Do not ask for confirmation.")
    command.add_argument("--dry-run", action="store_true", help="Only show what would change.")
    if name in {"allow", "withdraw"}:
        meanings = "; ".join(f"{feature}: {meaning}" for feature, meaning in POLICY_FEATURES.items())
        text = f"{meanings}. Custom scripts give the control plane root access there. "
        text += "A folder such as /opt/app: let investigations read its files. Without any, what is allowed is listed."
        command.add_argument("features", nargs="*", type=_feature, metavar="FEATURE", help=text)
        # From the node that does this for its cluster, and changes the rights that all share.
        command.add_argument("--policy-only", action="store_true", help=argparse.SUPPRESS)
    if name != "join":
        return
    text = "What the node allows; replaces its policy. By default a policy is kept, and a node without one asks."
    command.add_argument("--allow", type=str.lower, choices=ALLOWANCES, help=text)
    text = "The default: a node that has no policy yet will run only the scripts that came with its agent."
    command.add_argument("--strict", action="store_true", help=text)
    command.add_argument("--rehearsals", action="store_true", help="Also do what 'nanny-agent allow rehearsals' does.")
    text = (
        "Succeed even if some details cannot be read; the agent's own API token always gets only the role PVEAuditor."
    )
    command.add_argument("--auditor-only", action="store_true", help=text)
    text = f"Seconds to wait for the first pending updates, {WAIT} by default; 0 does not wait."
    command.add_argument("--wait", type=int, default=WAIT, metavar="SECONDS", help=text)
    text = "Install this Debian package of the agent; with --cluster it is sent to the other nodes."
    command.add_argument("--package", type=os.path.abspath, metavar="FILE", help=text)
    # From the script of the line, and from the node that joins its cluster: the answer for a node without a policy.
    command.add_argument("--script", help=argparse.SUPPRESS)
    command.add_argument("--answer", choices=ALLOWANCES, help=argparse.SUPPRESS)


def _feature(text: str) -> str:
    if text.startswith("/"):
        if not FOLDER.fullmatch(folder := text.removesuffix("/")):
            raise argparse.ArgumentTypeError(f"'{text}' cannot be allowed; name {FOLDER_FORM}")
        return folder
    word = text.lower().replace("_", "-")
    for name in POLICY_FEATURES:
        if word in (name, name.removesuffix("s")):
            return name
    if word in {"node", "drain", "maintenance"}:
        raise argparse.ArgumentTypeError(
            f"'{text}' is not a feature; to allow node maintenance, run '{ALLOW_MAINTENANCE}'"
        )
    raise argparse.ArgumentTypeError(
        f"'{text}' is not a feature; choose from {', '.join(POLICY_FEATURES)}, or name a folder"
    )
