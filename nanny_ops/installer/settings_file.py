"""Read and change ``control.toml``; the owner's other settings and comments stay."""

import tomllib
from collections.abc import Mapping
from typing import Any

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text import toml_edit

PATH = "/etc/nanny-ops/control.toml"


def parse(text: str) -> dict[str, Any]:
    """Return the settings in a text. Raises SettingsError."""
    try:
        return tomllib.loads(text.removeprefix("\ufeff"))
    except tomllib.TOMLDecodeError as error:
        raise SettingsError(f"{PATH} is not valid TOML: {error}. Correct it, and run this again.") from error


def changed(text: str, changes: Mapping[str, str | int]) -> str:
    """Return the text with some values set, each in the place of its line or commented example.

    Raises SettingsError if the file is written so that a line cannot be replaced.
    """
    result = text.removeprefix("\ufeff")
    for key, value in changes.items():
        result = toml_edit.with_setting(result, key, value)
    try:
        fits = tomllib.loads(result) == parse(text) | dict(changes)
    except tomllib.TOMLDecodeError:
        fits = False
    if not fits:
        raise SettingsError(f"{', '.join(changes)} cannot be set in {PATH}; edit the file yourself.")
    return result
