from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.window import WindowRequest
from tests.unit.control.assistant.site import Site


async def test_a_plan_gives_way_to_a_schedule_of_its_targets(site: Site) -> None:
    night = WindowRequest(name="night", cron="0 1 * * *", duration_seconds=3600, time_zone="Europe/Berlin")
    daily = ScheduleRequest(name="daily", window="night", policy=PatchTerms(mode="apply"), select=Select(vmids=[101]))
    site.database.write_now(lambda tx: window_service.create(tx, site.person, night, site.now))
    site.database.write_now(lambda tx: schedule_service.create(tx, site.person, daily, site.now))
    assert "22:00 to 04:00" in (await site.ask("patch web2 tonight")).pending_actions[0].preview
    refused = await site.ask("patch web1 tomorrow at 1:30")
    assert refused.pending_actions == []
    assert "The schedule 'daily' patches web1" in refused.results.report.markdown
    [action] = (await site.ask("patch web1 and web2 tonight")).pending_actions
    assert "22:00 to 01:00" in action.preview
    assert site.approve(action).status == "done"
