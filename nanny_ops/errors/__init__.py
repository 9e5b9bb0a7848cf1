"""All exceptions of nanny-ops.

::

    NannyError
    ├── BadRequest (400)
    │   ├── ValidationFailed (400 to agents, 422 to operators): DataUnreadable · DataInvalid · MessageInvalid
    │   ├── UnknownChannel · UnknownAction · NoScriptForTarget · OperationMismatch
    │   └── AuthorizationPending · SlowDown · ExpiredToken · AccessDenied · InvalidGrant      RFC 8628, RFC 6749
    ├── Unauthorized (401): TokenMissing · TokenMalformed · TokenInvalid · TokenExpired · PasswordRequired
    │   └── LoginFailed: CodeRequired · CodeRefused · SecondFactorMissing
    ├── Forbidden (403): AgentRevoked · FileForbidden
    ├── NotFound (404): FileMissing
    ├── MethodNotAllowed (405)
    ├── BodyLate (408)
    ├── Conflict (409): Fenced · RecordExists
    ├── TooLarge (413)
    ├── Later (423): TargetBusy · LeaseHeld
    ├── RateLimited (429)
    ├── Internal (500): Misconfigured · QueryFailed · RunFailed
    ├── ServiceFailed (502)
    ├── ModelFailed (502): ModelRateLimited · ModelTimeout · ModelMisconfigured · BudgetExhausted
    ├── Unavailable (503): NotConfigured · DatabaseUnreachable
    ├── ServiceTimeout (504): RunTimeout
    ├── AgentError (agent side, never an HTTP answer)
    │   ├── NotRegistered · AlreadyRegistered · AlreadyRunning · TokenFileBroken · TrustedKeysBroken · IdentityRefused
    │   └── Unreachable · Rejected · ForeignHost
    └── MachineError (agent side, never an HTTP answer)
        ├── ProgramMissing · ProgramTimeout
        ├── HelperAway · VerbRefused · KernelNotPinned
        ├── TraceRefused · TraceFailed
        ├── ProxmoxError: ProxmoxUnauthorized · ProxmoxForbidden · ProxmoxGone · ProxmoxUnreachable
        │   ├── NoQuorum · GuestLocked · GuestStopped · GuestRunning · SnapshotImpossible · BackupFreezes
        │   ├── TaskFailed: GuestLeftStopped · TaskUnfinished · TaskLost · SnapshotNeeded
        │   ├── BackupLimit · SnapshotInTheWay · SnapshotHeld · GuestLeftLocked · RollbackInterrupted
        │   ├── RollbackUnsafe: StateNotKept
        │   └── GuestAgentError: GuestAgentOff · GuestAgentSilent (GuestAgentFrozen) · GuestAgentForbids
        │       └── GuestProgramMissing · GuestProgramLost · GuestProgramUnfinished · GuestFileDamaged
        ├── CommandRefused
        └── SpoolError: DiskFull
    SettingsError (exit code 2: an option or setting is wrong): NotSignedIn · DatabaseEmpty

Services raise them; the API converts them to responses, flat for agents and nested for operators. The docstring of a
class is its default message. ``code`` is the error code for agents, ``operator_code`` the one for operators.
"""

from nanny_ops.errors.agent import (
    AgentError,
    AlreadyRegistered,
    AlreadyRunning,
    ForeignHost,
    IdentityRefused,
    NotRegistered,
    Rejected,
    TokenFileBroken,
    TrustedKeysBroken,
    Unreachable,
)
from nanny_ops.errors.answer import (
    AccessDenied,
    AgentRevoked,
    AuthorizationPending,
    BadRequest,
    BodyLate,
    CodeRefused,
    CodeRequired,
    Conflict,
    ExpiredToken,
    Fenced,
    Forbidden,
    Internal,
    InvalidGrant,
    Later,
    LeaseHeld,
    LoginFailed,
    MethodNotAllowed,
    NoScriptForTarget,
    NotConfigured,
    NotFound,
    OperationMismatch,
    PasswordRequired,
    RateLimited,
    SecondFactorMissing,
    SlowDown,
    TargetBusy,
    TokenExpired,
    TokenInvalid,
    TokenMalformed,
    TokenMissing,
    TooLarge,
    Unauthorized,
    Unavailable,
    UnknownAction,
    UnknownChannel,
    ValidationFailed,
)
from nanny_ops.errors.machine import (
    CommandRefused,
    DiskFull,
    HelperAway,
    KernelNotPinned,
    MachineError,
    ProgramMissing,
    ProgramTimeout,
    SpoolError,
    TraceFailed,
    TraceRefused,
    VerbRefused,
)
from nanny_ops.errors.model import BudgetExhausted, ModelFailed, ModelMisconfigured, ModelRateLimited, ModelTimeout
from nanny_ops.errors.operator import (
    DatabaseUnreachable,
    DataInvalid,
    DataUnreadable,
    FileForbidden,
    FileMissing,
    MessageInvalid,
    Misconfigured,
    QueryFailed,
    RecordExists,
    RunFailed,
    RunTimeout,
    ServiceFailed,
    ServiceTimeout,
)
from nanny_ops.errors.proxmox import (
    BackupFreezes,
    BackupLimit,
    GuestAgentError,
    GuestAgentForbids,
    GuestAgentFrozen,
    GuestAgentOff,
    GuestAgentSilent,
    GuestFileDamaged,
    GuestLeftLocked,
    GuestLeftStopped,
    GuestLocked,
    GuestProgramLost,
    GuestProgramMissing,
    GuestProgramUnfinished,
    GuestRunning,
    GuestStopped,
    NoQuorum,
    ProxmoxError,
    ProxmoxForbidden,
    ProxmoxGone,
    ProxmoxUnauthorized,
    ProxmoxUnreachable,
    RollbackInterrupted,
    RollbackUnsafe,
    SnapshotHeld,
    SnapshotImpossible,
    SnapshotInTheWay,
    SnapshotNeeded,
    StateNotKept,
    TaskFailed,
    TaskLost,
    TaskUnfinished,
)
from nanny_ops.errors.root import (
    DatabaseEmpty,
    NannyError,
    NotSignedIn,
    SettingsError,
)

__all__ = [
    "AccessDenied",
    "AgentError",
    "AgentRevoked",
    "AlreadyRegistered",
    "AlreadyRunning",
    "AuthorizationPending",
    "BackupFreezes",
    "BackupLimit",
    "BadRequest",
    "BodyLate",
    "BudgetExhausted",
    "CodeRefused",
    "CodeRequired",
    "CommandRefused",
    "Conflict",
    "DataInvalid",
    "DataUnreadable",
    "DatabaseEmpty",
    "DatabaseUnreachable",
    "DiskFull",
    "ExpiredToken",
    "Fenced",
    "FileForbidden",
    "FileMissing",
    "Forbidden",
    "ForeignHost",
    "GuestAgentError",
    "GuestAgentForbids",
    "GuestAgentFrozen",
    "GuestAgentOff",
    "GuestAgentSilent",
    "GuestFileDamaged",
    "GuestLeftLocked",
    "GuestLeftStopped",
    "GuestLocked",
    "GuestProgramLost",
    "GuestProgramMissing",
    "GuestProgramUnfinished",
    "GuestRunning",
    "GuestStopped",
    "HelperAway",
    "IdentityRefused",
    "Internal",
    "InvalidGrant",
    "KernelNotPinned",
    "Later",
    "LeaseHeld",
    "LoginFailed",
    "MachineError",
    "MessageInvalid",
    "MethodNotAllowed",
    "Misconfigured",
    "ModelFailed",
    "ModelMisconfigured",
    "ModelRateLimited",
    "ModelTimeout",
    "NannyError",
    "NoQuorum",
    "NoScriptForTarget",
    "NotConfigured",
    "NotFound",
    "NotRegistered",
    "NotSignedIn",
    "OperationMismatch",
    "PasswordRequired",
    "ProgramMissing",
    "ProgramTimeout",
    "ProxmoxError",
    "ProxmoxForbidden",
    "ProxmoxGone",
    "ProxmoxUnauthorized",
    "ProxmoxUnreachable",
    "QueryFailed",
    "RateLimited",
    "RecordExists",
    "Rejected",
    "RollbackInterrupted",
    "RollbackUnsafe",
    "RunFailed",
    "RunTimeout",
    "SecondFactorMissing",
    "ServiceFailed",
    "ServiceTimeout",
    "SettingsError",
    "SlowDown",
    "SnapshotHeld",
    "SnapshotImpossible",
    "SnapshotInTheWay",
    "SnapshotNeeded",
    "SpoolError",
    "StateNotKept",
    "TargetBusy",
    "TaskFailed",
    "TaskLost",
    "TaskUnfinished",
    "TokenExpired",
    "TokenFileBroken",
    "TokenInvalid",
    "TokenMalformed",
    "TokenMissing",
    "TooLarge",
    "TraceFailed",
    "TraceRefused",
    "TrustedKeysBroken",
    "Unauthorized",
    "Unavailable",
    "UnknownAction",
    "UnknownChannel",
    "Unreachable",
    "ValidationFailed",
    "VerbRefused",
]
