"""The functions and records of the private modules of ``patching`` that other packages use."""

from nanny_ops.control.patching.caveats import (
    LOST_SERVICE_LABEL,
    UNPROTECTED_LABEL,
    caveat_sentence,
    caveats_of,
    patches_with_lost_service,
    unprotected_patches,
)
from nanny_ops.control.patching.patch_record import patch_record_of
from nanny_ops.control.patching.preview import (
    FULL_UPGRADE_MANAGERS,
    INHERITED_FIELDS,
    MAX_PREVIEW_PACKAGES,
    RPM_MANAGERS,
)
from nanny_ops.control.patching.store.caveat_store import (
    LOST_SERVICE_COLUMN,
    UNPROTECTED_COLUMN,
    CaveatCounts,
    count_caveats,
)

__all__ = [
    "FULL_UPGRADE_MANAGERS",
    "INHERITED_FIELDS",
    "LOST_SERVICE_COLUMN",
    "LOST_SERVICE_LABEL",
    "MAX_PREVIEW_PACKAGES",
    "RPM_MANAGERS",
    "UNPROTECTED_COLUMN",
    "UNPROTECTED_LABEL",
    "CaveatCounts",
    "caveat_sentence",
    "caveats_of",
    "count_caveats",
    "patch_record_of",
    "patches_with_lost_service",
    "unprotected_patches",
]
