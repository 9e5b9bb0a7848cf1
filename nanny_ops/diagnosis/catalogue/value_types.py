"""The types of operands and option values that catalogue entries refer to."""

import re

from nanny_ops.diagnosis.catalogue.visit import ACTIONS

_HOST = r"[A-Za-z0-9_:][\w.:-]{0,252}"
_ADDRESS = r"(?:\d+(?:\.\d+){3}|\[?[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*\]?)(?:/\d+)?"
# A delimiter inside brackets is excluded: implementations of sed disagree about where such an expression ends.
_SED_REGEX = r"(?:\\[^c]|\[\^?+(?:\[:\w+:\]|[^\]/\[\\])+\]|[^/\\\[])*"
_SED_ADDRESS = rf"(?:\+?\d+|\$|/{_SED_REGEX}/)"
_SED = rf" *+(?:{_SED_ADDRESS}(?:,{_SED_ADDRESS})?!? *)?(?:[pdq=]|s/{_SED_REGEX}/(?:\\[^c]|[^/\\\[])*/[gipI\d]*)"
_STATUS_PAGE = r"(?:api/|-/|_cluster/)?(?:health[a-z]*|ready|readyz|livez|ping|metrics|version|(?:\w+[_-])?status)/?"
_SOCKET_TERM = (
    r"(?:state|exclude|[sd]port|src|dst|and|or|not|eq|ne|gt|lt|[=!<>]=?|[()]|all|connected|established|listening"
    rf"|syn-(?:sent|recv)|fin-wait-[12]|(?:time|close)-wait|closed|closing|last-ack|:\w+|\d+|{_ADDRESS}(?::\d+)?)"
)

#: Pattern and description of each type.
TYPES: dict[str, tuple[str, str]] = {
    "N": (r"\d{1,10}", "a number"),
    "FEW": (r"[1-9]|10|0?\.[2-9]\d?|[1-9]\.\d", "a count or a number of seconds, at most 10"),
    "SIZE": (r"[+-]?\d{1,15}(?:\.\d+)?[A-Za-z]{0,3}|[KMGkmg]", "a number with optional sign and unit"),
    "OFFSET": (r"[+-]?\d{1,10}", "a number with optional sign"),
    "PIDS": (r"\d+(?:,\d+)*", "process IDs"),
    "NAME": (r"[\w*@][\w@.:+*?,\\\[\]-]*", "a name or a pattern of names, without a slash"),
    "PACKAGE": (r"(?!.*\.rpm)[\w*][\w.+*-]*", "the name of a package"),
    "VOLUME": (r"(?:/dev/)?\w[\w@.:-]*(?:/\w[\w@.:-]*)*", "a pool, dataset or volume"),
    "COLUMNS": (r"(?i)(?!.*env)(?!--)[\w%+-][\w%,:=+. /-]*", "column names, except for the environment"),
    "PROPERTIES": (r"(?i)(?!.*(?:environment\b|credential))\w[\w,]*", "properties, except for the environment"),
    # The other formats print every field, including the environment of a crashed program.
    "LOGFORMAT": (r"short[a-z-]*|cat|with-unit", "`cat`, `with-unit` or one of the `short` formats"),
    # These scripts in /etc/init.d ignore their argument and start or stop all services.
    "SERVICE": (r"(?!rc[SK]?$)\w[\w@.:-]*", "the name of a service"),
    "FILTER": (r"[a-z-]+=.*", "`key=value`"),
    "TEXT": (r".*", "any text"),
    "LISTING": (r"(?:ls|du)(?: -[adhklsSt]+)* \{\} [;+]", "`ls` or `du`, followed by `{} +`"),
    "FORMAT": (r"\+.*", "a format that begins with `+`"),
    "MATCH": (r"[A-Z_]+=.*", "`FIELD=value`"),
    "KEY": (r"(?!.*(?:secret|_key|stat_refresh))[a-z]+(?:\.[\w-]+)*", "a kernel parameter"),
    "PATH": (r"/.*", "an absolute path; names and sizes are read"),
    "INODE": (r"/.*", "an absolute path; only its own attributes are read"),
    "OPENED": (r"/.*", "an absolute path that is opened but not read; no device other than a disk"),
    "FILE": (r"/.*", "an absolute path; its content is read"),
    "CERT": (r"/(?!dev/|proc/|sys/).*\.(?:pem|crt|cer|cert)", "a certificate file"),
    "DEVICE": (
        r"/dev/(?:(?:[shv]d|xvd|nvme|md|dm-|loop|zd|mmcblk)\w+|(?:mapper|pve|disk/by-\w+)/\w[\w.:-]*)",
        "a disk",
    ),
    "VMID": (r"[1-9]\d{2,8}", "the ID of a guest"),
    "UPID": (r"UPID:[\w.-]+(?::[0-9A-F]+){3}:\w+:[\w.@-]*:[\w.@!-]+:", "the ID of a task"),
    "TASKLOG": (r"/nodes/\w[\w-]*/tasks/UPID:[\w.:@!-]+/(?:log|status)", "a task's log or status in the API"),
    "DATABASE": (r"\w[\w.-]{0,62}", "the name of a database"),
    "API": (
        (
            r"/cluster/(?:resources|tasks|backup|replication|log|ha/(?:resources|status/current))"
            r"|/nodes/\w[\w-]*/(?:lxc|qemu|replication)"
        ),
        "an API path that lists guests or their jobs",
    ),
    "NODEAPI": (
        (
            r"/(?:version|nodes|storage|cluster/(?:ceph/)?status"
            r"|nodes/\w[\w-]*/(?:status|storage|network|services|subscription|disks/(?:list|zfs|lvmthin)))"
        ),
        "an API path with the state of a node or the cluster",
    ),
    "TASKS": (r"/nodes/\w[\w-]*/tasks", "`/nodes/NODE/tasks`"),
    "GUESTAPI": (
        r"/nodes/\w[\w-]*/(?:lxc|qemu)/[1-9]\d{2,8}/(?:status/current|config|pending|snapshot)",
        "a guest's status, configuration or snapshots in the API",
    ),
    "ADDRESS": (_ADDRESS, "an IP address, which is not contacted"),
    "HOST": (_HOST, "a host that the target uses"),
    "SERVER": (rf"@{_HOST}(?:%\w+)?", "`@HOST`"),
    "ENDPOINT": (r"(?:\w[\w.-]*|\[[0-9a-f:]+\]):\d{1,5}", "`HOST:PORT`"),
    "URL": (
        rf"(?:https?://)?(?:\w[\w.-]*|\[::1\])(?::\d{{1,5}})?(?:/(?:{_STATUS_PAGE}(?:\?(?:pretty|auto|full))?)?)?",
        "the start page or a status page of a HOST",
    ),
    "OWNURL": (
        (
            rf"(?:https?://)?(?:localhost|127\.0\.0\.1|\[::1\])(?::(?:80|443))?(?!.*(?i:{ACTIONS}|secret|passw|token))"
            r"(?:/\w[\w.~+-]{0,99}){0,12}/?"
        ),
        "a page of localhost on port 80 or 443, without a query or a word such as `delete`",
    ),
    "HOSTHEADER": (r"(?i)host: ?\w[\w.-]{0,252}", "`Host: NAME`"),
    "OWNPAGE": (
        rf"(?:\d+(?:\.\d+){{3}}|::1)=https?://\w[\w.-]*:\d{{1,5}}(?!.*(?i:{ACTIONS}))(?=/)(?:/\w[\w.~+-]*)*/?",
        "`ADDRESS=URL`: an address of the target, and a page with its port, without a query or a word such as `delete`",
    ),
    "DOMAIN": (rf"(?!(?i:[ai]xfr|type0*25[12])$){_HOST}|\.", "a name to resolve"),
    "RECORD": (r"(?i)a|aaaa|cname|mx|ns|ptr|soa|srv|txt", "a type of DNS record"),
    "DIGFLAG": (
        (
            r"\+(?:(?:no)?(?:short|all|answer|stats|comments|search|tcp|dnssec|cmd|question|recurse)"
            r"|(?:time|timeout|tries|retry)=\d)"
        ),
        "an output or timeout option of dig",
    ),
    "WRITEOUT": (r"(?!@|.*%output).*", "a format of curl"),
    "SOCKETS": (rf" *(?>{_SOCKET_TERM}(?: +|$))+", "a filter of ss with numeric addresses"),
    "PORT": (r"(?i)(?=.)[46]?(?:tcp|udp)?(?::[\w,-]+)?|\d+/(?:tcp|udp)", "a protocol or port"),
    "PSFLAGS": (r"[auxfwhHlrmjc]+", "BSD options of ps, except for `e`"),
    "STATE": (
        (
            r"(?:[^{}]|\{\{ *(?:json )?\.(?:State[\w.]*|RestartCount|Name) *\}\})*\{\{ *(?:json )?"
            r"\.(?:State[\w.]*|RestartCount) *\}\}"
        ),
        "a template of a Docker container's state",
    ),
    "SED": (rf"{_SED}(?:;{_SED})*;?", "a sed script of `p`, `d`, `q` and `s/…/…/`"),
    # The words are refused inside strings too, so the check does not depend on how an awk reads quotes.
    "AWK": (
        r"(?!-|.*(?:system\b|getline|extension|function|while|ARG[VC]|ENVIRON|SYMTAB|@)|.*print.*[>|]).+",
        "an awk program without `system`, `getline` and `while`, and without `>` or a pipe after `print`",
    ),
}
#: Types whose wildcards are expanded; TREE is a FILE that is searched recursively.
PATH_TYPES = frozenset({"PATH", "INODE", "OPENED", "CERT", "FILE", "TREE"})


def match_type(choices: str, text: str) -> str | None:
    """Return which of ``a|b|TYPE`` accepts the text: the type's name, "" for a literal, or None."""
    for choice in choices.split("|"):
        if choice in TYPES:
            if re.fullmatch(TYPES[choice][0], text, re.ASCII):
                return choice
        elif choice == text:
            return ""
    return None
