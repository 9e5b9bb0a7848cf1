"""``nanny-ops task``: the tasks of nanny-ops, which the API calls orders, and the failed tasks of Proxmox VE.

``task list`` was released as the list of Proxmox VE's failed tasks, so the list of nanny-ops is ``task history``.
"""

from typing import Annotated

import typer

from nanny_ops.cli.operator.fleet import proxmox
from nanny_ops.cli.operator.fleet.detail import show_detail
from nanny_ops.cli.operator.patching import order
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.short_id import prefix_callback
from nanny_ops.cli.terminal.table import AsJson, warn
from nanny_ops.errors import NotFound
from nanny_ops.protocol.action import Action, Advice

app = Noun("Tasks of nanny-ops, such as patches and reboots, and failed Proxmox VE tasks.")
Name = Annotated[str, typer.Argument(metavar="TASK", help="Id, unique id prefix, or the UPID of a Proxmox VE task.")]


def show_task(name: Name, as_json: AsJson = False) -> None:
    """Show a task of nanny-ops, or a failed Proxmox VE task."""
    # Proxmox VE's tasks come first, so that a prefix that scripts use does not become ambiguous.
    try:
        key = prefix_callback("proxmox/tasks")(name)
        with connect() as client:
            found = client.inventory_item("tasks", key)
    except NotFound:
        try:
            order.show_order(prefix_callback("orders")(name), as_json=as_json)
        except NotFound:
            raise NotFound(
                Advice.of(
                    f"There is no task '{name}'. ",
                    Action.LIST_TASKS(),
                    " lists the tasks of nanny-ops, and ",
                    Action.LIST("task"),
                    " the failed Proxmox VE tasks.",
                )
            ) from None
    else:
        show_detail(found, as_json=as_json)


def watch_task(task: order.OrderId, as_json: AsJson = False) -> None:
    """Follow a task of nanny-ops until it ends, and show its result; exit code 1 unless it succeeds."""
    # The lists of this noun start faster without these.
    from nanny_ops.cli.operator.investigations import investigation
    from nanny_ops.cli.operator.maintenance import maintenance_view
    from nanny_ops.cli.operator.patching import patch_view, rollout_view
    from nanny_ops.cli.operator.playbooks import playbook

    with connect() as client:
        found = client.order(task)
        warn(*found.warnings)
        match found.kind:
            case "investigation":
                investigation.watch_diagnosis(client, client.investigation(found.id), as_json=as_json)
            case "playbook":
                playbook.watch_run(client, client.playbook_run(found.id), as_json=as_json)
            case "rollout":
                rollout_view.follow(client, client.rollout(found.id), as_json=as_json)
            case "maintenance":
                maintenance_view.follow(client, found.id, as_json=as_json)
            case "patch" if not as_json:
                order.follow_order(client, found, as_json=False)
                patch_view.show_order(client.patch(found.id), as_json=False)
                order.show_end(client.order(found.id), "", as_json=False)
            case _:
                order.watch_to_end(client, found, as_json=as_json)


app.command("history")(order.list_orders)
app.command("show")(show_task)
app.command("watch")(watch_task)
app.command("cancel")(order.cancel)
app.command("run")(order.run)
app.command("list")(proxmox.list_tasks)
