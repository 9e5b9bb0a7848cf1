"""All records of requests, responses and events; a test compares their JSON schemas with a snapshot."""

from nanny_ops.protocol import notification, report, run, thread
from nanny_ops.protocol.agents.agent import Agent, AgentDetail
from nanny_ops.protocol.agents.enrollment import (
    AgentIdentity,
    AgentStatus,
    Authorize,
    Deny,
    DeviceAuthStart,
    DeviceAuthStarted,
    Refresh,
    Register,
    RegisterWithToken,
    TokenAnswer,
)
from nanny_ops.protocol.agents.join import JoinLine, JoinProgress, JoinRequest
from nanny_ops.protocol.agents.metrics import Accepted, SystemMetrics
from nanny_ops.protocol.agents.offline_schedule import (
    OfflineSchedule,
    OfflineScheduleRequest,
    OfflineStart,
    SignedSchedule,
)
from nanny_ops.protocol.agents.realtime import Connected, Gap, RecordEvent, Subscribe
from nanny_ops.protocol.agents.recovery import KnownOrders, LostOrders, RecoveredOrder
from nanny_ops.protocol.cve import AdvisoryFeed, Cve, CveAcceptance, CveAcceptanceRequest, CveFinding, CveTarget
from nanny_ops.protocol.documents import corpus, generation, reference, synthetic
from nanny_ops.protocol.documents.chat import ChatEvent, ChatReceipt, ChatRequest, ChatSession
from nanny_ops.protocol.downgrade_run import DowngradePlan, DowngradeRequest, DowngradeRun
from nanny_ops.protocol.drain import DrainResult, DrainSpec
from nanny_ops.protocol.exclusion import ExclusionRequest, GuestExclusion
from nanny_ops.protocol.hold import ExceptionRequest, PackageException
from nanny_ops.protocol.installed import InstalledSearch
from nanny_ops.protocol.investigation import (
    ChatCompletion,
    Investigation,
    InvestigationRecord,
    InvestigationReport,
    InvestigationRequest,
    InvestigationStep,
    InvestigationTurn,
)
from nanny_ops.protocol.loss import Losses, LossRequest, SavedCopy
from nanny_ops.protocol.maintenance import Maintenance, MaintenanceRequest
from nanny_ops.protocol.operation import Ack, AckAnswer, OpenOperations, OutputChunk, Renew
from nanny_ops.protocol.order import Order, OrderRecord, OrderResult, OrderResultAnswer
from nanny_ops.protocol.package_history import PackageHistoryRow
from nanny_ops.protocol.patch import (
    PatchOperation,
    PatchRecord,
    PatchRequest,
    ResultMetadata,
    ScriptDigest,
    ScriptUpload,
    ScriptVersion,
)
from nanny_ops.protocol.patch_times import PatchTimes
from nanny_ops.protocol.pause import PauseRequest, PauseStatus
from nanny_ops.protocol.play_report import PlayReport, PlayReportDetail, PlayReportRequest
from nanny_ops.protocol.playbook import Playbook
from nanny_ops.protocol.playbook_run import PlaybookEvent, PlaybookRun, PlaybookRunRequest, PlaybookScope
from nanny_ops.protocol.prune import Prune, PruneRecord, PruneRequest, PruneResult, Pruning
from nanny_ops.protocol.pve.inventory import InventoryAnswer, InventoryReport
from nanny_ops.protocol.pve.proxmox import ClusterReport, LxcReport, NodeReport, QemuReport
from nanny_ops.protocol.readiness import FleetCheck, ReadinessRequest, ReadinessResult, ReadinessRow
from nanny_ops.protocol.reboot import (
    Reboot,
    RebootAnswer,
    RebootFailure,
    RebootRecord,
    RebootRequest,
)
from nanny_ops.protocol.release import Release
from nanny_ops.protocol.release_upgrade import ReleaseUpgradeRequest
from nanny_ops.protocol.rollback import RollbackPreview
from nanny_ops.protocol.rollout import PlanApprovalRequest, Rollout, RolloutPlan, RolloutRequest, RolloutTarget
from nanny_ops.protocol.schedule import (
    Schedule,
    ScheduleCalendar,
    SchedulePause,
    ScheduleRequest,
    ScheduleRun,
    ScheduleRunRequest,
)
from nanny_ops.protocol.signature import (
    Endorsement,
    ScriptSignature,
    ScriptSignatures,
    SigningKey,
    SigningKeyEntry,
    SigningKeyUpload,
)
from nanny_ops.protocol.snapshot import SnapshotRow
from nanny_ops.protocol.team import (
    AgentMove,
    AgentsMoved,
    Member,
    MemberRequest,
    Team,
    TeamDetail,
    TeamKey,
    TeamRequest,
)
from nanny_ops.protocol.token import EnrollmentTokenRequest, Token, TokenIssued, TokenRequest
from nanny_ops.protocol.update import Update, UpdateRecord, UpdateRequest, UpdateResult
from nanny_ops.protocol.user import LeftBehind, NewPassword, PasswordAnswer, User, UserChange, UserRequest
from nanny_ops.protocol.views import llm_cache
from nanny_ops.protocol.views.alert import AlertNotification, AlertResults
from nanny_ops.protocol.views.audit import AuditEntry
from nanny_ops.protocol.views.image import ImageRow
from nanny_ops.protocol.watch import JobSteps, WatchClosed, WatchEnd, WatchOutput, WatchStatus, WatchStep
from nanny_ops.protocol.window import Window, WindowPreview, WindowRequest

#: From an agent or a person to the control plane.
COMMANDS = (DeviceAuthStart, Authorize, Deny, Register, RegisterWithToken, Refresh, Subscribe, Ack, Renew, OutputChunk)
REQUESTS = (
    PatchRequest,
    RolloutRequest,
    PlanApprovalRequest,
    ExceptionRequest,
    ExclusionRequest,
    CveAcceptanceRequest,
    PlaybookRunRequest,
    PlayReportRequest,
    ScriptUpload,
    ScriptSignature,
    WindowRequest,
    ScheduleRequest,
    SchedulePause,
    ScheduleRunRequest,
    OfflineScheduleRequest,
    OfflineStart,
    KnownOrders,
    RecoveredOrder,
    SigningKeyUpload,
    Endorsement,
    InvestigationRequest,
    AlertNotification,
    corpus.CorpusRequest,
    reference.ReferenceRequest,
    reference.ReferenceChange,
    generation.ContentRequest,
    generation.LogRequest,
    synthetic.SyntheticRequest,
    notification.NotificationRequest,
    notification.NotificationChange,
    RebootRequest,
    ReadinessRequest,
    ReleaseUpgradeRequest,
    DowngradeRequest,
    DowngradePlan,
    DowngradeRun,
    MaintenanceRequest,
    UpdateRequest,
    PruneRequest,
    LossRequest,
    EnrollmentTokenRequest,
    JoinRequest,
    TokenRequest,
    UserRequest,
    TeamRequest,
    MemberRequest,
    AgentMove,
    UserChange,
    NewPassword,
)
REPORTS = (
    SystemMetrics,
    ClusterReport,
    NodeReport,
    LxcReport,
    QemuReport,
    InventoryReport,
    ResultMetadata,
    InvestigationTurn,
    InvestigationReport,
    RebootFailure,
    DrainResult,
    ReadinessResult,
    UpdateResult,
    PruneResult,
    OrderResult,
    JobSteps,
)
#: From the control plane.
EVENTS = (
    Connected,
    Gap,
    RecordEvent,
    PatchRecord,
    InvestigationRecord,
    RebootRecord,
    DrainSpec,
    UpdateRecord,
    PruneRecord,
    OrderRecord,
)
WATCHED = (WatchStatus, WatchStep, WatchOutput, WatchEnd, WatchClosed)
ANSWERS = (
    DeviceAuthStarted,
    TokenAnswer,
    AgentIdentity,
    AgentStatus,
    Agent,
    AgentDetail,
    JoinLine,
    JoinProgress,
    Accepted,
    InventoryAnswer,
    AckAnswer,
    OpenOperations,
    LostOrders,
    ScriptDigest,
    PatchOperation,
    InstalledSearch,
    ImageRow,
    Rollout,
    RolloutPlan,
    RolloutTarget,
    PackageException,
    GuestExclusion,
    PauseRequest,
    PauseStatus,
    PatchTimes,
    Cve,
    CveFinding,
    CveTarget,
    CveAcceptance,
    AdvisoryFeed,
    Playbook,
    PlaybookRun,
    PlaybookScope,
    PlaybookEvent,
    PlayReport,
    PlayReportDetail,
    ScriptVersion,
    ScriptSignatures,
    SigningKey,
    SigningKeyEntry,
    Investigation,
    InvestigationStep,
    AlertResults,
    corpus.Corpus,
    corpus.Document,
    corpus.Hit,
    reference.ReferenceList,
    generation.GenerationStarted,
    generation.GenerationJob,
    generation.GeneratedContent,
    synthetic.SyntheticStarted,
    synthetic.SyntheticStatus,
    synthetic.SyntheticPreview,
    llm_cache.CacheStats,
    llm_cache.CacheCleared,
    llm_cache.CacheChanged,
    notification.NotificationTarget,
    notification.NotificationDelivery,
    report.ReportSummary,
    report.WorkReport,
    ChatCompletion,
    Reboot,
    RebootAnswer,
    Maintenance,
    Release,
    Update,
    Prune,
    Pruning,
    Losses,
    SavedCopy,
    Order,
    OrderResultAnswer,
    SnapshotRow,
    RollbackPreview,
    ReadinessRow,
    FleetCheck,
    Window,
    WindowPreview,
    Schedule,
    ScheduleRun,
    ScheduleCalendar,
    SignedSchedule,
    OfflineSchedule,
    Token,
    TokenIssued,
    User,
    LeftBehind,
    PasswordAnswer,
    Team,
    TeamDetail,
    Member,
    AgentsMoved,
    TeamKey,
    AuditEntry,
    PackageHistoryRow,
)
CONVERSATIONS = (
    *(ChatRequest, ChatReceipt, ChatSession, ChatEvent, thread.ThreadRequest, thread.Thread, thread.ThreadMessages),
    *(run.AgentQuestion, run.StreamRequest, run.RunRequest, run.Decision, run.DecisionAnswer, run.AgentAnswer),
    *(run.RunProgress, run.RunDetail, run.ThreadRuns, run.RunLogEntry, run.StreamChunk),
)

CATALOGUE = COMMANDS + REQUESTS + REPORTS + EVENTS + WATCHED + ANSWERS + CONVERSATIONS
