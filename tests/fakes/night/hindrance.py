"""What may stand between a sound guest and its updates; none of it says anything against an update."""

from enum import StrEnum

#: The package of which a guest may have another series, and that which a cache or a hook keeps from it.
RUNTIME, TOOL = "nodejs", "restic"
#: A release of two packages. Its new server conflicts with the old codec, so ``apt-get upgrade`` keeps that back.
SERVER, CLIENT = RELEASE = ("media-server", "media-web")
OLD_CODEC, NEW_CODEC = "media-codec1", "media-codec2"
#: Seconds from a guest's first download for which a brief outage lasts.
OUTAGE = 240


class Hindrance(StrEnum):
    """A guest has at most one."""

    #: Its package cache answers 503 for the tool, for a while or for good; or the mirror lacks that file.
    BRIEF_OUTAGE = "brief_outage"
    LASTING_OUTAGE = "lasting_outage"
    MISSING_FILE = "missing_file"
    #: A hook of apt refuses each plan with the tool, as apt-listbugs does.
    HOOK = "hook"
    #: One of its sources has gone, from which it has no package.
    DEAD_REPOSITORY = "dead_repository"
    OLDER_SERIES = "older_series"
    NEWER_SERIES = "newer_series"
    #: It has the release. The new codec replaces the old one; or that was installed by hand, and has no successor.
    REPLACEMENT = "replacement"
    REMOVAL = "removal"
    #: It is stopped, and was never checked. The schedule starts stopped guests.
    STOPPED = "stopped"


#: Those with which no program can install the tool.
WITHOUT_TOOL = (Hindrance.LASTING_OUTAGE, Hindrance.MISSING_FILE, Hindrance.HOOK)
#: The installed and the offered version of the runtime.
SERIES = {Hindrance.OLDER_SERIES: ("0.5", "0.6"), Hindrance.NEWER_SERIES: ("3.0", "3.1")}
