"""``nanny-agent trust``: root pins the keys that the helper trusts, on a machine that registered unattended.

Exit codes: 0 done or shown, 1 a file cannot be read or written, 2 a key is not known here or there is no helper.
"""

import argparse
from dataclasses import replace
from pathlib import Path

from nanny_ops.agent.app import Dependencies
from nanny_ops.agent.settings import Settings
from nanny_ops.cli.node.state_owner import as_owner
from nanny_ops.errors import SettingsError
from nanny_ops.helper import file_ownership
from nanny_ops.helper import settings as helper_settings
from nanny_ops.machine.trust import pinned_keys
from nanny_ops.machine.trust.pinned_keys import PinnedKeys
from nanny_ops.machine.trust.trusted_keys import TrustedKey
from nanny_ops.protocol.signature import Origin
from nanny_ops.protocol.text.clock import stamp


def add_keys(command: argparse.ArgumentParser) -> None:
    """Add the command's options."""
    command.add_argument("keys", nargs="*", metavar="KEY", help="Names of keys to trust; without any they are shown.")
    command.add_argument("--offline", action="store_true", help="These keys are not stored on the control plane.")


def trust(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    """Show the keys that the agent received, or pin the named ones for the helper.

    The user must compare each key first, since the daemon could write any key into its own file. The user also states
    where the key is stored. Raises SettingsError, SpoolError, TrustedKeysBroken.
    """
    if not settings.helper_socket and options.helper_config is None:
        raise SettingsError(
            "This agent starts jobs itself and needs no keys for a helper; see docs/reference/privileges.md."
        )
    helper_config = helper_settings.load(Path(options.helper_config) if options.helper_config else None)
    if helper_config.trusted_keys_file.exists():
        print(f"The helper trusts the keys in {helper_config.trusted_keys_file}, and no others.")
        return 0
    offered = _offered(settings.state_dir)
    if not options.keys:
        print(_shown(offered))
        return 0
    origin: Origin = "offline" if options.offline else "control-plane"
    named, now = _named(offered, options.keys), stamp(dependencies.now())
    chosen = [replace(key, origin=origin, how="file", since=now, vouched_by=[]) for key in named]
    _write(helper_config.state_dir, chosen)
    print(f"The helper also trusts these keys from now on: {', '.join(key.key_id for key in chosen)}.")
    return 0


def _offered(state_dir: Path) -> list[TrustedKey]:
    with as_owner(state_dir):  # the folder is the daemon's: root must not read for it what it could not read itself
        found = PinnedKeys(state_dir / pinned_keys.NAME).load() or []
    return [key for key in found if not key.retired]


def _named(offered: list[TrustedKey], names: list[str]) -> list[TrustedKey]:
    known = {key.key_id: key for key in offered}
    for name in names:
        if name not in known:
            raise SettingsError(
                f"This agent has received no key '{name}'; 'nanny-agent trust' shows those it has received."
            )
    return [known[name] for name in dict.fromkeys(names)]


def _write(folder: Path, chosen: list[TrustedKey]) -> None:
    file_ownership.make_folder(folder)
    kept = PinnedKeys(folder / pinned_keys.NAME)
    names = {key.key_id for key in chosen}
    kept.save([*(key for key in kept.load() or [] if key.key_id not in names), *chosen])


def _shown(offered: list[TrustedKey]) -> str:
    if not offered:
        return "This agent has received no keys yet: it gets them when it registers, and at each refresh."
    lines = [f"{key.key_id}  {key.origin}" for key in offered]
    hint = "Compare them with 'nanny-ops signing-key list' on an operator's machine, then name those to trust:"
    return "\n".join([*lines, "", hint, "  nanny-agent trust KEY..."])
