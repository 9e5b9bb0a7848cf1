"""What a job may contain where the policy allows no own scripts: a script of this package, with known arguments.

The daemon asks so that it can refuse early, and the helper asks again, since it does not trust the daemon.
"""

import re
from collections.abc import Iterable

from nanny_ops.machine.interface.verbs import ScriptJob
from nanny_ops.machine.trust.policy import HOST, Policy
from nanny_ops.machine.trust.trusted_keys import TrustedKey
from nanny_ops.patch_scripts import shipped
from nanny_ops.protocol.agents.policy import no_command_probes, no_own_scripts

# No value begins with a hyphen or has a slash, a space or a quote, so none becomes an option, a file or a second word.
_NAME = r"[A-Za-z0-9_][A-Za-z0-9_.+:@-]*"
_PATTERN = r"[A-Za-z0-9_*?][A-Za-z0-9_.+:@*?-]*"
_VERSION = rf"{_NAME}=[A-Za-z0-9_.+:~^-]*"
#: systemd writes a hyphen in the name of an instance as ``\x2d``.
_UNIT = r"[A-Za-z0-9_:.@](?:[A-Za-z0-9_:.@-]|\\x[0-9a-f]{2})*"
_UNIT_PATTERN = r"[A-Za-z0-9_:.@*?][A-Za-z0-9_:.@*?-]*"
_RULE = "skip|halt|install"

FLAGS = frozenset(
    {"--dry-run", "--security-only", "--dist-upgrade", "--autoremove", "--repair", "--restart-services", "--verbose"}
)
#: The options with one value, written as ``--name=value``.
VALUES = {
    "--conffiles": "keep|hold-back",
    "--lock-timeout": "[0-9]{1,5}",
    "--inventory": "none|[0-9a-f]{64}",
    "--if-gone": _RULE,
    "--if-untested": _RULE,
    "--release": "[0-9]{1,3}",
}
#: The options with values that are separated by commas.
LISTS = {
    "--exclude": _PATTERN,
    "--only": _NAME,
    "--fixes": _NAME,
    "--versions": _VERSION,
    "--untested": rf"{_NAME}|\*",
    "--restart-except": _UNIT_PATTERN,
    "--restart-also": _UNIT,
}


def refusal(policy: Policy, job: ScriptJob) -> str:
    """Return why a job has more than its target allows; :meth:`Policy.refuses` checks the script itself."""
    target = HOST if job.vmid is None else str(job.vmid)
    if policy.allows_own_scripts(target):
        return ""
    if job.plan is not None and job.plan.hooks:
        return no_own_scripts("hooks", target)
    if job.plan is not None and any(probe.kind == "command" for probe in job.plan.probes):
        return no_command_probes(target)
    for argument in job.argv:
        if not is_known(argument):
            return no_own_scripts(f"the argument {argument[:64]!r}", target)
    return ""


def is_known(argument: str) -> bool:
    """Return whether an argument is an option of the shipped scripts, with values of the form that it takes."""
    option, has_value, value = argument.partition("=")
    if not has_value:
        return option in FLAGS
    if option in VALUES:
        return re.fullmatch(VALUES[option], value) is not None
    if option in LISTS:
        return all(re.fullmatch(LISTS[option], entry) for entry in value.split(",") if entry)
    return False


def needs_no_signature(policy: Policy, sha256: str, keys: Iterable[TrustedKey]) -> bool:
    """Return whether a script runs without a signature, given the keys that count under the policy.

    The control plane cannot sign a version that it does not have, and its signature would add nothing to a script
    of this package. Where the owner asks for other signatures, these are still needed.
    """
    if policy.threshold > 1 or sha256 not in shipped.digests().values():
        return False
    return any(key.origin == "control-plane" for key in keys)
