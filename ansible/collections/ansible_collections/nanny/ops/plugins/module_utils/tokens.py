# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ensure that one usable token has a name and the requested settings, or that none has."""

from __future__ import annotations

from collections import namedtuple

#: The API calls for one kind of token, and the settings that are compared.
TokenKind = namedtuple("TokenKind", ["listed", "make", "revoke", "settings"])
ENROLLMENT_TOKENS = TokenKind(
    "enrollment tokens", "make enrollment token", "revoke enrollment token", ("max_uses", "ranges", "tags")
)
TOKENS = TokenKind("tokens", "make token", "revoke token", ("kind", "scopes", "agent_id"))


def ensure(module, plane, noun, wanted):
    """Create, keep, replace or revoke tokens according to ``state``, and return the module's result.

    An existing token with the requested settings is kept; its secret cannot be shown again.
    """
    options = module.params
    existing = plane.every(noun.listed, name=options["name"])
    usable = [token for token in existing if token["condition"] == "usable" and _is_selected(token, options)]
    if options["state"] == "absent":
        return _to_result(_revoke(module, plane, noun, usable), usable, [], None)
    matching = [token for token in usable if _settings(token, noun) == _settings(wanted, noun)]
    if matching and not options["force"]:
        return {"changed": False, "token_info": matching[0], "secret": None, "revoked": []}
    created = _create(module, plane, noun, wanted)
    _revoke(module, plane, noun, usable)
    return _to_result(True, usable, [wanted], created)


def _is_selected(token, options):
    if options.get("token_id"):
        return token["id"] == options["token_id"]
    return token["name"] == options["name"]


def _settings(token, noun):
    settings = {}
    for name in noun.settings:
        value = token.get(name)
        settings[name] = sorted(value) if isinstance(value, list) else value or None
    return settings


def _create(module, plane, noun, wanted):
    if module.check_mode:
        return None
    return plane.ask(noun.make, body={name: value for name, value in wanted.items() if value is not None})


def _revoke(module, plane, noun, tokens):
    for token in tokens:
        if not module.check_mode:
            plane.ask(noun.revoke, repeat=True, token_id=token["id"])
    return bool(tokens)


def _to_result(changed, before, after, created):
    fields = {name: value for name, value in (created or {}).items() if name != "token"}
    return {
        "changed": changed,
        "token_info": fields or None,
        "secret": created["token"] if created else None,
        "revoked": [token["id"] for token in before],
        "diff": {
            "before": {"usable": [token["name"] for token in before]},
            "after": {"usable": [token["name"] for token in after]},
        },
    }
