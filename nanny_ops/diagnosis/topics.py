"""The parts of a machine that a question can be about, and the words for them.

A topic says where to look. Words for a complaint, such as "down", "reach" or "does not load", belong to none.
"""

import functools
import re

_MACHINES = r"(?:machine|host|server|computer|pc|laptop|desktop|phone|device|container|guest|vm|node|network|subnet)"
#: Each expression matches at the beginning of a word.
TOPICS = {
    "backups": r"back(?:ed|ing)?[ -]?ups?\b|vzdump|pbs\b",
    "boots": r"reboot|fenc|power|by itself|drops off"
    r"|(?:it|node|host|machine|server|vm) (?:has |was |just )?(?:restart|reset|froze|freez|crash|went down)",
    "certificates": r"cert|tls|ssl|https|browsers? warn",
    "clock": r"clock|skew|ntp|chrony|(?:wrong|system) time|time is|not yet valid|drift|totp",
    "cpu": r"cpus?\b|processor|cores?\b|fans?\b|load ?av|load (?:is|of|keeps)\b"
    r"|(?:the|high|system|server) load\b(?! balanc| time)",
    "dns": r"dns|resol[vu]|look ?up|name ?server|host ?name|unknown host|(?:find|finds) the host|not known",
    "firewall": r"firewall|iptables|nftables|ufw",
    "memory": r"memory|ram\b|leak|swap|oom",
    "migration": r"migrat|(?:move|moving) (?:of )?(?:the |a )?(?:guest|vm|ct|container|\d)",
    "mounts": r"mount|unmount|shares?\b|nas\b|nfs|cifs|storage|fstab",
    "nesting": r"docker|podman|apparmor|nest(?:ing|ed)",
    "network": r"network|internet|bridge|link\b|nic\b|vlan|(?<!bad )gateway(?! time)|rout(?:e|ing)|offline",
    "packages": r"apt\b|dpkg|install|packages?\b|repositor|subscription|dependenc|updates? (?:fail|hang|wait|stop)",
    "remote": r"(?<!\.)(?!127\.|0\.)\d+(?:\.\d+){3}|outside|remote|extern|only local|locally"
    r"|(?:over|on|across) the (?:lan|network)"
    rf"|(?:other|another) {_MACHINES}|from (?:\w+ ){{0,3}}(?:lan|internet|{_MACHINES})s?\b",
    "space": r"disks?\b|space\b|inode|file ?system|zfs|lvm",
    "speed": r"slow|sluggish|lag(?:s|gy|ging)?\b|latency|throttl|performance"
    r"|takes? (?:ages|forever|(?:too |very )?long)",
    "transfers": r"cop(?:y|ies)|transfer|download|upload|mtu|packet|ping\b|rsync|scp",
    "writing": r"writ|sav(?:e|ing)|read[- ]?only",
}
_OUTAGE = re.compile(r"(?<!\w)(?:die[sd]?\b|dying|dead|kill|crash|restart|stop|shut|down\b|gone|disappear)")
_ERROR = re.compile(r"(?<![\w.:])(?:40[0-5]\b|50[0-3]\b|bad gateway|server error|refus|denied|(?:blank|white) page)")
_WAITING = re.compile(r"(?<!\w)(?:hang|hung|stuck|freez|froze|tim(?:e[sd]?|ing)[ -]?out|504\b)")
_PATTERNS = {topic: re.compile(rf"(?<!\w)(?:{words})") for topic, words in TOPICS.items()}


@functools.lru_cache(maxsize=512)
def topics_in(text: str) -> frozenset[str]:
    """Return the topics of a text in lower case."""
    return frozenset(topic for topic, pattern in _PATTERNS.items() if pattern.search(text))


def names_only_an_error(question: str) -> bool:
    """Return whether a question names an error, such as a 502, and neither load, slowness nor waiting."""
    is_about_load = bool(topics_in(question) & {"cpu", "speed"}) or _WAITING.search(question) is not None
    return _ERROR.search(question) is not None and not is_about_load


def is_bygone(question: str, age: float | None, *topics: str) -> bool:
    """Return whether an event is over an hour old, and the question is about other parts than it and not an outage."""
    asked = topics_in(question)
    return (age or 0) > 3600 and bool(asked) and asked.isdisjoint(topics) and not _OUTAGE.search(question)
