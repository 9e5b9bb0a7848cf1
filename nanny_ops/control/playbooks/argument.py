"""Argument specifications of playbooks, and validation of given variables.

The specification is Ansible's own for plays (``argument_specs`` in ``NAME.meta.yml``, ansible-core 2.20) and roles.
Types are checked more strictly than by Ansible: text is not converted to a number.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.playbook import PlaybookOption

#: Ansible's types and their types in JSON.
TYPES: dict[str, tuple[type, ...]] = {
    "str": (str,),
    "path": (str,),
    "int": (int,),
    "float": (int, float),
    "bool": (bool,),
    "list": (list,),
    "dict": (dict,),
    "raw": (str, int, float, bool, list, dict),
}
#: Names of types for messages.
TYPE_NAMES = {"str": "a text", "path": "a path", "int": "a whole number", "float": "a number", "bool": "true or false"}
TYPE_NAMES |= {"list": "a list", "dict": "an object", "raw": "a value"}
#: Prefixes of text that Ansible would evaluate on the control plane; the last one can define other prefixes.
TEMPLATES = ("{{", "{%", "{#", "#jinja2:")
#: Prefix of keys with a meaning in Ansible's JSON, such as a value to decrypt with Ansible Vault.
MARKS = "__ansible_"
#: Maximum characters of a text, and maximum depth of nested lists and objects.
MAX_LENGTH, MAX_DEPTH = 16_384, 8


def options(specs: Any) -> list[PlaybookOption]:
    """Parse the options of all plays. Raises ValidationFailed for an invalid specification."""
    if not isinstance(specs, Mapping):
        raise ValidationFailed("argument_specs is not a mapping.")
    found: dict[str, PlaybookOption] = {}
    for play, spec in specs.items():
        given = spec.get("options", {}) if isinstance(spec, Mapping) else None
        if not isinstance(given, Mapping):
            raise ValidationFailed(f"argument_specs: 'options' of '{play}' is not a mapping.")
        for name, body in given.items():
            found.setdefault(str(name), _option(str(name), body))
    return list(found.values())


def check(known: list[PlaybookOption], given: Mapping[str, Any], required_one_of: Sequence[Sequence[str]] = ()) -> None:
    """Validate given variables against the options of a playbook. Raises ValidationFailed."""
    by_name = {declared.name: declared for declared in known}
    for name, value in given.items():
        option = by_name.get(name)
        if option is None:
            listed = ", ".join(sorted(by_name)) or "none"
            raise ValidationFailed(f"vars: the playbook has no variable '{name}'. It has: {listed}.", field="vars")
        if option.secret:
            raise ValidationFailed(
                f"vars: '{name}' is a secret and cannot be given here; put it into your Ansible Vault.", field="vars"
            )
        _fits(name, value, option)
    for declared in known:
        if declared.required and declared.name not in given and not declared.secret:
            raise ValidationFailed(f"vars: '{declared.name}' is required.", field="vars")
    for names in required_one_of:
        if all(given.get(name, "") in (None, "", [], {}) for name in names):
            raise ValidationFailed(f"vars: one of these is required: {', '.join(names)}.", field="vars")


def _option(name: str, body: Any) -> PlaybookOption:
    if not name.isidentifier() or not isinstance(body, Mapping):
        raise ValidationFailed(f"argument_specs: '{name}' is not a valid option.")
    kind, elements = str(body.get("type", "str")), str(body.get("elements", ""))
    for word in (kind, elements or "raw"):
        if word not in TYPES:
            raise ValidationFailed(f"argument_specs: '{name}' has the unknown type '{word}'.")
    described = body.get("description") or ""
    return PlaybookOption(
        name=name,
        type=kind,
        required=body.get("required") is True,
        description=" ".join(described) if isinstance(described, list) else str(described),
        elements=elements,
        choices=list(body.get("choices") or ()),
        default=body.get("default"),
        secret=body.get("no_log") is True,
    )


def _fits(name: str, value: Any, option: PlaybookOption) -> None:
    _is(name, value, option.type)
    items = value if isinstance(value, list) else [value]
    if option.type == "list" and option.elements:
        for item in items:
            _is(f"{name}[]", item, option.elements)
    for item in items if option.choices else ():
        if item not in option.choices:
            listed = ", ".join(str(choice) for choice in option.choices)
            raise ValidationFailed(f"vars: '{name}' must be one of: {listed}.", field="vars")
    _refuse_templates(name, value)


def _is(name: str, value: Any, kind: str) -> None:
    fitting = isinstance(value, TYPES[kind]) and not (isinstance(value, bool) and kind in {"int", "float"})
    if not fitting:
        raise ValidationFailed(f"vars: '{name}' must be {TYPE_NAMES[kind]}.", field="vars")


def _refuse_templates(name: str, value: Any, depth: int = 0) -> None:
    """Refuse text that Ansible would evaluate: a template in a variable runs on the control plane."""
    if depth > MAX_DEPTH:
        raise ValidationFailed(f"vars: '{name}' is nested too deeply.", field="vars")
    if isinstance(value, str):
        if any(sign in value for sign in TEMPLATES):
            raise ValidationFailed(f"vars: '{name}' must not contain a template.", field="vars")
        if len(value) > MAX_LENGTH or "\0" in value:
            raise ValidationFailed(f"vars: '{name}' must be text of at most {MAX_LENGTH} characters.", field="vars")
    elif isinstance(value, Mapping):
        for key, inner in value.items():
            if str(key).startswith(MARKS):
                raise ValidationFailed(
                    f"vars: '{name}' must not have keys that begin with {MARKS}, which Ansible reserves.", field="vars"
                )
            _refuse_templates(name, key, depth + 1)
            _refuse_templates(name, inner, depth + 1)
    elif isinstance(value, list):
        for inner in value:
            _refuse_templates(name, inner, depth + 1)
