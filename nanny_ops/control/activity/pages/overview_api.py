"""The overview for ``nanny-ops status``, with the list of the console's first page."""

from dataclasses import replace
from datetime import timedelta

from nanny_ops.control.activity import attention, order_history, overview
from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.guest_state import nights, seen
from nanny_ops.control.holds.interface import describe_unheld_pins, unheld_pins_of_teams
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.state import Control
from nanny_ops.protocol import kept_by
from nanny_ops.protocol.overview import Attention, FleetOverview, NextRun

router = Router(prefix="/api", tags=["proxmox"])


@router.get("/overview")
async def get_overview(person: AsPerson, control: Control) -> FleetOverview:
    """Show what needs attention, the same as the console's first page, with the fleet in numbers and the next runs."""
    now = control.clock()

    def load(tx: Tx) -> FleetOverview:
        fleet = overview.load(tx, person, control.settings, now)
        guests = attention.GuestCounts(fleet.guests)
        runs = [
            NextRun(
                schedule=schedule.name,
                start=schedule.next.start,
                local_start=schedule.next.local_start,
                is_paused=schedule_view.pause_over_next_run(tx, schedule, now) is not None,
            )
            for schedule in fleet.schedules
            if schedule.next
        ]
        last_day = order_history.visible(person, since=now - timedelta(days=1))
        machines = fleet.history.machines.by_id
        data_loss = [_record(item, control) for item in attention.with_data_loss(fleet)]
        return FleetOverview(
            attention=[_record(item, control) for item in attention.list_items(fleet, guests)],
            handled=[*data_loss, *(_record(item, control) for item in attention.handled(fleet))],
            data_loss=data_loss,
            to_repair=[state.machine.name for state in fleet.broken],
            held={update: sorted(machines[key].name for key in keys) for update, keys in fleet.held.updates.items()},
            pinned={name: sorted(machines[key].name for key in keys) for name, keys in fleet.held.pinned.items()},
            unheld_pins=describe_unheld_pins(unheld_pins_of_teams(tx, person.teams)),
            weak_symptoms=fleet.weak_symptoms,
            history=nights.in_words(fleet.history),
            agents=len(fleet.agents),
            healthy_agents=len(overview.healthy_ids(tx, fleet.agents, now)),
            guests=dict(guests.statuses),
            updates={state: count for state, count in guests.updates.items() if state},
            orders=activity_store.count_by_status(tx, last_day),
            rolled_back=activity_store.count_rolled_back(tx, last_day),
            next_runs=sorted(runs, key=lambda run: run.start),
            paused=[schedule.name for schedule in fleet.schedules if schedule.state == "paused"],
            scanning_schedules=[
                row.name for row in fleet.schedules if row.policy.mode != "apply" and row.state != "finished"
            ],
            unprotected_schedules=[
                schedule.name for schedule in fleet.schedules if schedule.unprotected and schedule.state != "finished"
            ],
            left_alone=kept_by.names(guests.left_alone),
            running=[replace(task, url=control.public_url + task.url) for task in fleet.running.tasks],
            running_count=fleet.running.count,
        )

    return await control.database.read(load)


@router.put(
    "/overview/seen/{name}",
    responses={
        403: {"description": "The role does not allow it"},
        404: {"description": "No guest or host of that name has an item"},
        409: {"description": "Several have that name"},
    },
)
async def mark_item_seen(name: str, person: AsPerson, control: Control) -> Attention:
    """Hide the item of a guest or host, by name, VMID or id, until its next failure. Needs the role operator."""
    person.teams_for("operator", "patch")
    now = control.clock()
    fleet = await control.database.read(lambda tx: overview.load(tx, person, control.settings, now))
    state = seen.named([*fleet.states, *fleet.seen], name)
    await control.database.write(lambda tx: seen.mark(tx, person, [state], now))
    return _record(attention.item_of(fleet, state), control)


def _record(item: attention.Item, control: Control) -> Attention:
    return Attention(
        tone=item.tone,
        title=item.title,
        detail=" ".join(filter(None, [item.detail, str(item.advice)])),
        url=control.public_url + item.url,
        target_id=item.state.machine.id if item.state else "",
        record=item.state.record if item.state else None,
    )
