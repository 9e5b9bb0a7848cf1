"""The base class of all errors, and errors of settings."""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Protocol


class Offering(Protocol):
    """A sentence that names actions: ``Advice`` of the protocol, which is above this package."""

    @property
    def actions(self) -> Sequence[Any]:
        """Return the actions that it names."""


class NannyError(Exception):
    """Something went wrong."""

    code: ClassVar[str] = "internal_error"
    operator_code: ClassVar[str] = "INTERNAL_ERROR"
    status: ClassVar[int] = 500
    severity: ClassVar[str] = "medium"

    def __init__(self, message: str | Offering = "", /, **details: Any) -> None:
        """Store a message for people and details for programs; the default message is the class's docstring."""
        self.message = str(message) or (type(self).__doc__ or "").splitlines()[0]
        #: The commands that the message names; a page shows their buttons.
        self.actions: Sequence[Any] = () if isinstance(message, str) else message.actions
        self.details: Mapping[str, Any] = details
        super().__init__(self.message)

    @property
    def field(self) -> str:
        """Return the path of the request's field that the error is about; empty if it names none."""
        return str(self.details.get("field", ""))

    @property
    def problem(self) -> str:
        """Return the message without the field's path, for those who name the field in their own way."""
        return self.message.removeprefix(f"{self.field}: ")

    @property
    def headers(self) -> dict[str, str]:
        """Return the HTTP headers for this error."""
        return {}


class SettingsError(NannyError):
    """A setting is invalid."""

    code = "settings_error"


class DatabaseEmpty(SettingsError):
    """The database is empty, since the control plane has never started."""

    code = "database_empty"


class NotSignedIn(SettingsError):
    """You are not signed in; run 'nanny-ops login', or set NANNY_URL and NANNY_TOKEN."""

    code = "not_signed_in"
