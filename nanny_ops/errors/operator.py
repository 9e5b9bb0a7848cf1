"""Errors with a code of their own in the operator API."""

from nanny_ops.errors.answer import Conflict, Forbidden, Internal, NotFound, Unavailable, ValidationFailed
from nanny_ops.errors.root import NannyError


class DataUnreadable(ValidationFailed):
    """The uploaded data cannot be parsed."""

    operator_code = "DATA_PARSING_ERROR"


class DataInvalid(ValidationFailed):
    """The uploaded data has invalid content."""

    operator_code = "DATA_VALIDATION_ERROR"


class MessageInvalid(ValidationFailed):
    """The WebSocket message is invalid."""

    operator_code = "WS_MESSAGE_INVALID"


class FileForbidden(Forbidden):
    """This file belongs to another user."""

    operator_code = "FILE_ACCESS_DENIED"


class FileMissing(NotFound):
    """This file does not exist."""

    operator_code = "FILE_NOT_FOUND"


class RecordExists(Conflict):
    """This name is in use; choose another."""

    operator_code = "DB_RECORD_EXISTS"


class Misconfigured(Internal):
    """A setting of the control plane is missing or wrong."""

    code = "configuration_error"
    operator_code = "CONFIGURATION_ERROR"


class QueryFailed(Internal):
    """The database refused a query; see the log of the control plane."""

    operator_code = "DB_QUERY_FAILED"


class RunFailed(Internal):
    """The run failed."""

    code = "agent_execution_failed"
    operator_code = "AGENT_EXECUTION_FAILED"


class DatabaseUnreachable(Unavailable):
    """The database cannot be reached."""

    operator_code = "DB_CONNECTION_FAILED"


class ServiceFailed(NannyError):
    """An external service gave no usable answer."""

    code = "external_service_error"
    operator_code = "EXTERNAL_SERVICE_ERROR"
    status = 502


class ServiceTimeout(NannyError):
    """An external service did not answer in time."""

    code = "service_timeout"
    operator_code = "SERVICE_TIMEOUT"
    status = 504


class RunTimeout(ServiceTimeout):
    """The run did not end in time, and is still running."""

    code = "agent_timeout"
    operator_code = "AGENT_TIMEOUT"
