"""All routes of the control plane: the API, then the console."""

from fastapi.routing import iter_route_contexts

from nanny_ops.control.accounts.api import account as account_api
from nanny_ops.control.accounts.api import audit as audit_api
from nanny_ops.control.accounts.api import second_factor as second_factor_api
from nanny_ops.control.accounts.api import sign_in as sign_in_api
from nanny_ops.control.accounts.api import token as token_api
from nanny_ops.control.accounts.api import user as user_api
from nanny_ops.control.accounts.pages import account as account_pages
from nanny_ops.control.accounts.pages import audit as audit_pages
from nanny_ops.control.accounts.pages import second_factor as second_factor_pages
from nanny_ops.control.accounts.pages import session as session_pages
from nanny_ops.control.accounts.pages import token as token_pages
from nanny_ops.control.activity.api import event as event_api
from nanny_ops.control.activity.api import watch as watch_api
from nanny_ops.control.activity.pages import event as event_pages
from nanny_ops.control.activity.pages import overview as overview_pages
from nanny_ops.control.activity.pages import overview_api
from nanny_ops.control.activity.pages import search as search_pages
from nanny_ops.control.admin import pages as admin_pages
from nanny_ops.control.admin.api import config as config_api
from nanny_ops.control.admin.api import health as health_api
from nanny_ops.control.admin.api import team as team_api
from nanny_ops.control.advisories import pages as advisory_pages
from nanny_ops.control.advisories.api import cve as cve_api
from nanny_ops.control.advisories.api import feed as feed_api
from nanny_ops.control.advisories.api import report as cve_report_api
from nanny_ops.control.agent_updates import api as agent_update_api
from nanny_ops.control.agents.api import agent as agent_api
from nanny_ops.control.agents.api import enrollment as enrollment_api
from nanny_ops.control.agents.api import join as join_api
from nanny_ops.control.agents.api import metrics as metrics_api
from nanny_ops.control.agents.pages import agent as agent_pages
from nanny_ops.control.agents.pages import enrollment as enrollment_pages
from nanny_ops.control.agents.pages import join as join_pages
from nanny_ops.control.applications import api as image_api
from nanny_ops.control.assistant.api import mcp as mcp_api
from nanny_ops.control.assistant.api import supply as supply_api
from nanny_ops.control.assistant.api import tool as tool_api
from nanny_ops.control.chat.api import chat as chat_api
from nanny_ops.control.chat.api import run as run_api
from nanny_ops.control.chat.api import thread as thread_api
from nanny_ops.control.chat.api import websocket as websocket_api
from nanny_ops.control.chat.pages import chat as chat_pages
from nanny_ops.control.console import asset, live, missing
from nanny_ops.control.documents.api import corpus as corpus_api
from nanny_ops.control.documents.api import generation as generation_api
from nanny_ops.control.documents.api import reference as reference_api
from nanny_ops.control.documents.api import synthetic as synthetic_api
from nanny_ops.control.downgrades import api as downgrade_api
from nanny_ops.control.downgrades import pages as downgrade_pages
from nanny_ops.control.findings import api as finding_api
from nanny_ops.control.findings import pages as finding_pages
from nanny_ops.control.fleet.api import exposition as exposition_api
from nanny_ops.control.fleet.api import fleet as fleet_api
from nanny_ops.control.fleet.api import history as history_api
from nanny_ops.control.fleet.api import host as host_api
from nanny_ops.control.fleet.api import inventory as inventory_api
from nanny_ops.control.fleet.api import patch_status as patch_status_api
from nanny_ops.control.fleet.api import proxmox as proxmox_api
from nanny_ops.control.fleet.api import snapshot as snapshot_api
from nanny_ops.control.fleet.pages import guest as guest_pages
from nanny_ops.control.fleet.pages import node as node_pages
from nanny_ops.control.fleet.pages import storage as storage_pages
from nanny_ops.control.holds import api as hold_api
from nanny_ops.control.holds import pages as hold_pages
from nanny_ops.control.http import start_page
from nanny_ops.control.investigations import pages as investigation_pages
from nanny_ops.control.investigations.api import alert as alert_api
from nanny_ops.control.investigations.api import investigation as investigation_api
from nanny_ops.control.legacy import api as legacy_api
from nanny_ops.control.llm import api as llm_api
from nanny_ops.control.losses import api as loss_api
from nanny_ops.control.losses import pages as loss_pages
from nanny_ops.control.maintenance import pages as maintenance_pages
from nanny_ops.control.maintenance.api import drain as drain_api
from nanny_ops.control.maintenance.api import maintenance as maintenance_api
from nanny_ops.control.manual.pages import manual
from nanny_ops.control.notifications import api as notification_api
from nanny_ops.control.notifications import pages as notification_pages
from nanny_ops.control.orders.api import lease as lease_api
from nanny_ops.control.orders.api import order as order_api
from nanny_ops.control.orders.api import output as output_api
from nanny_ops.control.orders.api import realtime as realtime_api
from nanny_ops.control.orders.pages import order as order_pages
from nanny_ops.control.package_history import api as package_history_api
from nanny_ops.control.patching.api import exclusion as exclusion_api
from nanny_ops.control.patching.api import patch as patch_api
from nanny_ops.control.patching.api import result as result_api
from nanny_ops.control.patching.pages import cve as cve_fix_pages
from nanny_ops.control.patching.pages import dry_run as dry_run_pages
from nanny_ops.control.patching.pages import exclusion as exclusion_pages
from nanny_ops.control.patching.pages import guest as guest_patch_pages
from nanny_ops.control.pause import api as pause_api
from nanny_ops.control.pause import pages as pause_pages
from nanny_ops.control.playbooks import pages as playbook_pages
from nanny_ops.control.playbooks.api import play_report as play_report_api
from nanny_ops.control.playbooks.api import playbook as playbook_api
from nanny_ops.control.playbooks.api import playbook_run as playbook_run_api
from nanny_ops.control.reboots import api as reboot_api
from nanny_ops.control.release_upgrades import api as release_upgrade_api
from nanny_ops.control.release_upgrades import pages as release_upgrade_pages
from nanny_ops.control.reports import api as report_api
from nanny_ops.control.reports import pages as report_pages
from nanny_ops.control.rollouts import api as rollout_api
from nanny_ops.control.rollouts import pages as rollout_pages
from nanny_ops.control.schedules.api import offline_schedule as offline_schedule_api
from nanny_ops.control.schedules.api import schedule as schedule_api
from nanny_ops.control.schedules.pages import form as schedule_form_pages
from nanny_ops.control.schedules.pages import schedule as schedule_pages
from nanny_ops.control.scripts import pages as script_pages
from nanny_ops.control.scripts.api import release as release_api
from nanny_ops.control.scripts.api import script as script_api
from nanny_ops.control.scripts.api import signature as signature_api
from nanny_ops.control.snapshots import api as prune_api
from nanny_ops.control.snapshots import pages as snapshot_pages
from nanny_ops.control.update_status import api as package_api
from nanny_ops.control.update_status import pages as package_pages
from nanny_ops.control.windows import api as window_api
from nanny_ops.control.windows.pages import window as window_pages

#: Routes are matched in this order, so those that agents use most come first.
ROUTERS = (
    proxmox_api.router,
    inventory_api.router,
    result_api.router,
    lease_api.router,
    realtime_api.router,
    health_api.router,
    websocket_api.router,
    config_api.router,
    start_page.router,
    user_api.router,
    second_factor_api.router,
    sign_in_api.router,
    sign_in_api.navigated,
    account_api.router,
    team_api.router,
    enrollment_api.router,
    join_api.router,
    token_api.router,
    audit_api.router,
    order_api.router,
    patch_api.router,
    package_history_api.router,
    rollout_api.router,
    script_api.router,
    signature_api.router,
    reboot_api.router,
    downgrade_api.router,
    release_upgrade_api.router,
    release_upgrade_api.checks,
    maintenance_api.router,
    drain_api.router,
    prune_api.router,
    loss_api.router,
    loss_pages.router,
    pause_api.router,
    window_api.router,
    schedule_api.router,
    offline_schedule_api.router,
    snapshot_api.router,
    output_api.router,
    watch_api.router,
    investigation_api.router,
    alert_api.router,
    corpus_api.router,
    reference_api.router,
    generation_api.router,
    synthetic_api.router,
    llm_api.router,
    notification_api.router,
    report_api.router,
    finding_api.router,
    metrics_api.router,
    agent_api.router,
    run_api.router,
    thread_api.router,
    chat_api.router,
    event_api.router,
    overview_api.router,
    fleet_api.router,
    tool_api.router,
    mcp_api.router,
    supply_api.router,
    patch_status_api.router,
    history_api.router,
    host_api.router,
    exposition_api.router,
    package_api.router,
    image_api.router,
    release_api.router,
    agent_update_api.router,
    hold_api.router,
    exclusion_api.router,
    cve_api.router,
    cve_report_api.router,
    feed_api.router,
    playbook_api.router,
    playbook_run_api.router,
    play_report_api.router,
    legacy_api.router,
    account_pages.router,
    audit_pages.router,
    session_pages.router,
    second_factor_pages.router,
    token_pages.router,
    event_pages.router,
    overview_pages.router,
    search_pages.router,
    admin_pages.router,
    agent_pages.router,
    enrollment_pages.router,
    join_pages.router,
    chat_pages.router,
    asset.router,
    live.router,
    manual.router,
    guest_pages.router,
    node_pages.router,
    storage_pages.router,
    investigation_pages.router,
    maintenance_pages.router,
    notification_pages.router,
    report_pages.router,
    finding_pages.router,
    order_pages.router,
    dry_run_pages.router,
    guest_patch_pages.router,
    cve_fix_pages.router,
    hold_pages.router,
    exclusion_pages.router,
    package_pages.router,
    advisory_pages.router,
    snapshot_pages.router,
    downgrade_pages.router,
    release_upgrade_pages.router,
    playbook_pages.router,
    rollout_pages.router,
    schedule_form_pages.router,
    schedule_pages.router,
    window_pages.router,
    pause_pages.router,
    script_pages.router,
    missing.router,
)
#: Each console form passes this first. It reads the forms of all features, so their routers cannot import it.
CONFIRMATION = loss_pages.confirmation
#: The routes as their routers made them. ``include_router`` would make each a second time, with all its validators.
ROUTES = tuple(route for router in ROUTERS for route in router.routes)
PATHS = frozenset(route.path for route in iter_route_contexts(ROUTES) if route.path)
