"""Each destructive button of the console is confirmed on the control plane's page, which needs no JavaScript."""

import re

from nanny_ops.control.losses import forms as losing_forms
from nanny_ops.control.routes import ROUTES
from tests.support.tree import PACKAGE

TEMPLATES = {path.name: path.read_text() for path in PACKAGE.glob("control/*/templates/*.html")}
#: The functions of forms whose template has a question of its own, with that template.
WITH_QUESTION = {
    "review_dry_run": "dry_run.html",
    "run_schedule": "schedule.html",
    "start_maintenance": "maintenance.html",
    "upgrade_guest": "readiness.html",
}
#: Their button is the answer to a page that shows what will happen.
ANSWERS = """
    apply_check approve_action approve_plan create_rollback decide decide_action downgrade_guest fix_cve patch_guest
    patch_selected
"""
#: They delete nothing that the admin would miss, and interrupt no guest.
HARMLESS = """
    accept_cve add_enrollment_token add_hold add_join_line add_key add_notification add_schedule add_script
    add_signature add_token add_user add_window answer_search begin_setup change_chat change_hold change_password
    check_fleet check_target confirm_agent continue_upgrade create_dry_run create_investigation empty_cache
    exclude_guest mark_seen mute_finding pause_schedule plan_maintenance refresh_feeds resume_agent resume_schedule
    retry_notification send_code send_question set_scope set_theme sign_in sign_out skip_schedule start_run
    pause_changes resume_changes stop_answer switch_cache test_notification unmute_finding
"""


def test_a_new_form_is_confirmed_or_is_listed_as_harmless() -> None:
    forms = [
        route
        for route in ROUTES
        if "POST" in getattr(route, "methods", ()) and re.match("/console|/device", route.path)
    ]
    undescribed = {route.name for route in forms if not losing_forms.find(route.path.replace("{action}", "abort"))}
    assert undescribed == {*WITH_QUESTION, *ANSWERS.split(), *HARMLESS.split()}, "add it to FORMS in losses/forms.py"
    for name in WITH_QUESTION.values():
        assert re.search(r'ui\.question\(|ui\.form\(url ~ "/\w+", (?!class|id)', TEMPLATES[name]), name


def test_only_a_page_that_confirms_has_a_red_button_that_does_not_ask() -> None:
    found = {name for name, text in TEMPLATES.items() if re.search(r"<(button|input)[^>]*\bdanger\b", text)}
    assert found == {"confirmation.html", "rollback.html"}, "use ui.action or ui.submit"


def test_no_script_asks_for_a_confirmation() -> None:
    scripts = {path.name: path.read_text() for path in PACKAGE.glob("control/*/static/*.js")}
    assert scripts
    assert [name for name, text in (scripts | TEMPLATES).items() if re.search(r"\bconfirm\(|data-confirm", text)] == []
