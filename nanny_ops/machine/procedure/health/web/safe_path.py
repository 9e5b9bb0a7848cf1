"""Which paths from a log may be requested with ``GET``; any visitor can write to a log."""

import re

#: A route has ``*`` in place of a number, a token or an escape, and ends with ``...`` if it stands for many routes.
_PLAIN = re.compile(r"/(?:[A-Za-z][\w-]*(?:\.[A-Za-z]+)?(?:/|$)){0,4}", re.ASCII)
#: Parts of paths at which applications act on a ``GET``, or which they only serve to local clients.
_ACTION = re.compile(
    r"log.?(out|off)|sign.?(out|off)|delet|remov|destroy|drop|purg|flush|clear|clean|reset|start|stop|reboot|shutdown"
    r"|reload|refresh|kill|quit|cron|job|task|queue|run|exec|trigger|hook|callback|sync|import|export|backup|restore"
    r"|install|setup|update|upgrade|migrat|deploy|build|send|submit|confirm|verif|activat|enable|disable|toggle|switch"
    r"|subscri|approv|cancel|creat|edit|save|pay|checkout|token|admin|internal|debug|cgi"
    r"|(?<![a-z])(add|set|new|on|off|open|close|(un)?lock|do)(?![a-z])",
    re.IGNORECASE,
)


def is_safe(route: str) -> bool:
    """Return whether a route is one plain path, whose words suggest no action."""
    return _PLAIN.fullmatch(route) is not None and not _ACTION.search(route)
