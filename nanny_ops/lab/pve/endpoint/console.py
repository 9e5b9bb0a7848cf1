"""Endpoints that open a guest's console: a task that runs while the console is open."""

import secrets
from typing import Any

from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint.guest import find_guest

#: Seconds that a console stays open unless its task is aborted, and the first port for consoles.
OPEN_SECONDS, PORT = 8 * 3600.0, 5900


def open_console(api: Api, call: Call) -> Any:
    """Start the task of a console, of which nothing is served; a terminal's is called ``vncproxy`` as well."""
    find_guest(api, call)
    upid = api.tasks.begin(call.node, "vncproxy", call.vmid, call.caller.who, lambda worker: worker.spend(OPEN_SECONDS))
    answer = {"user": call.caller.who, "ticket": f"PVEVNC:{secrets.token_hex(8)}", "port": PORT, "upid": upid}
    return answer | ({"cert": ""} if call.described.path.endswith("/vncproxy") else {})


ROUTES = tuple(
    Route("POST", f"/nodes/{{node}}/{kind}/{{vmid}}/{name}", open_console)
    for kind in ("lxc", "qemu")
    for name in ("vncproxy", "termproxy")
)
