"""The policy of a machine as its agent reports it; the control plane can read it, but not change it."""

from dataclasses import dataclass
from typing import Annotated

from annotated_types import Ge, Le, MaxLen

#: Maximum number of entries in a list of a policy.
MAX_WORDS = 4096
Words = Annotated[list[Annotated[str, MaxLen(128)]], MaxLen(MAX_WORDS)]


@dataclass(frozen=True, kw_only=True)
class PolicyReport:
    """The policy in force; a list that is null allows everything of its kind, an empty one nothing.

    ``file`` is the path of the policy file, empty if there is none; then only reports and dry runs are allowed.
    """

    file: Annotated[str, MaxLen(4096)] = ""
    operations: Words | None = None
    modes: Words | None = None
    targets: Words | None = None
    scripts: Words | None = None
    commands: Words | None = None
    signatures: Annotated[str, MaxLen(64)] = ""
    threshold: Annotated[int, Ge(1), Le(64)] = 1
    times: Words | None = None
    time_zone: Annotated[str, MaxLen(64)] = ""
    dry_runs_anytime: bool = True
    offline_windows: bool = False
