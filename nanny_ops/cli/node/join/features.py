"""The features that a node's owner allows or withdraws, and what each is in the policy."""

from collections.abc import Collection

from nanny_ops.cli.node.join import policy_file
from nanny_ops.errors import SettingsError
from nanny_ops.machine.trust.policy import HOST, Policy
from nanny_ops.protocol.agents.policy import GUESTS, PolicyFeature
from nanny_ops.protocol.release_upgrade import OPERATION
from nanny_ops.protocol.text import toml_edit


def allowed_by(rules: Policy) -> dict[PolicyFeature, bool]:
    """Return for each feature whether a policy allows it."""
    return {
        "images": rules.images,
        "updaters": rules.updaters,
        "rehearsals": rules.rehearsals,
        "bind-snapshots": rules.bind_snapshots,
        "host-downgrades": rules.host_downgrades,
        "release-upgrades": OPERATION in rules.operations,
        "own-scripts": GUESTS in rules.own_scripts,
        "own-scripts-on-host": rules.allows_own_scripts(HOST),
    }


def changed(text: str, features: Collection[str], *, allow: bool) -> str:
    """Return the text of a policy that allows some features and folders, or does not. Raises SettingsError."""
    rules = policy_file.parse(text)
    missing = [name for name, is_allowed in allowed_by(rules).items() if name in features and is_allowed != allow]
    for key in ("images", "updaters", "rehearsals", "bind-snapshots", "host-downgrades"):
        if key in missing:
            text = toml_edit.with_value(text, key.replace("-", "_"), allow)
    if "release-upgrades" in missing:
        text = _with_list(text, "operations", rules.operations, rules.operations ^ {OPERATION})
    if (places := _places(rules, features, allow=allow)) is not None:
        text = _with_list(text, "own_scripts", rules.own_scripts, places)
    if (folders := _folders(rules, features, allow=allow)) != rules.folders:
        text = toml_edit.with_value(text, "folders", sorted(folders))
    return text


def _folders(rules: Policy, features: Collection[str], *, allow: bool) -> frozenset[str]:
    """Return the new value of ``folders``; withdrawing one also withdraws those in it. Raises SettingsError."""
    named = sorted(name for name in features if name.startswith("/"))
    if allow:
        return rules.folders.union(named)
    kept = frozenset(one for one in rules.folders if not any(f"{one}/".startswith(f"{name}/") for name in named))
    for name in named:
        if above := sorted(one for one in kept if name.startswith(f"{one}/")):
            raise SettingsError(f"{name} is readable as a part of {above[0]}; withdraw that. Nothing was changed.")
    return kept


def _places(rules: Policy, features: Collection[str], *, allow: bool) -> frozenset[str] | None:
    """Return the new value of ``own_scripts``; None if the key is not to be written."""
    in_guests, on_host = "own-scripts" in features, "own-scripts-on-host" in features
    if not (in_guests or on_host):
        return None
    if allow:
        return rules.own_scripts | ({GUESTS} if in_guests else set()) | ({HOST} if on_host else set())
    return frozenset() if in_guests else rules.own_scripts - {HOST}  # root on the host is root in its guests


def _with_list(text: str, key: str, present: frozenset[str], wanted: frozenset[str]) -> str:
    if not toml_edit.has_key(text, key):
        return toml_edit.with_value(text, key, sorted(wanted))
    for entry in sorted(present - wanted):
        text = toml_edit.without_entry(text, key, entry)
    for entry in sorted(wanted - present):
        text = toml_edit.with_entry(text, key, entry)
    return text
