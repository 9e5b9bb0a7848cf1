# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the variables of the playbook ``patch`` for many hosts in one task; see the module's documentation."""

from __future__ import annotations

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase
from ansible.plugins.filter.core import to_bool
from ansible.template import trust_as_template
from ansible_collections.nanny.ops.plugins.plugin_utils import facts

#: The options that a variable with the prefix ``patch_`` sets for a dry run, and for a rollout.
DRY_RUN = (
    "autoremove",
    "conffiles",
    "dist_upgrade",
    "exclude",
    "lock_timeout_seconds",
    "only",
    "repair",
    "script_args",
    "security_only",
    "timeout_seconds",
)
ROLLOUT = (
    *DRY_RUN,
    "mode",
    "probes",
    "protect",
    "recheck_minutes",
    "restart_services",
    "rollback",
    "run_updaters",
    "save_packages",
)
VARIABLES = ("careful", "patch_holds", *("patch_" + name for name in ROLLOUT))


class ActionModule(ActionBase):
    """Runs on the controller. A task for each host would cost a process for each host."""

    TRANSFERS_FILES = False
    _requires_connection = False

    def run(self, tmp=None, task_vars=None):
        """Return the options of each dry run, and of each rollout."""
        result = super().run(tmp, task_vars)
        _spec, arguments = self.validate_argument_spec({"hosts": {"type": "list", "elements": "str", "required": True}})
        dry_runs, rollouts = {}, []
        delegated = self._task.copy(exclude_tasks=True)
        for host in arguments["hosts"]:
            if host not in task_vars["hostvars"]:
                raise AnsibleActionFail("The inventory has no host %s." % host)
            options = _options(host, self._values(delegated, host))
            if self._task.check_mode or options.get("mode") == "dry-run":
                dry_runs[host] = {name: options[name] for name in DRY_RUN if name in options}
            elif same := next((rollout for rollout in rollouts if rollout["options"] == options), None):
                same["hosts"].append(host)
            else:
                rollouts.append({"hosts": [host], "options": options})
        return {**result, "changed": False, "dry_runs": dry_runs, "rollouts": rollouts}

    def _values(self, task, host):
        """Return those of :data:`VARIABLES` that are set, as a task of this host would see them."""
        # hostvars lacks the variables of the play and of import_playbook; the variables of a delegated task have them.
        task.delegate_to = host
        manager = self._task.get_variable_manager()
        found, _name = manager.get_delegated_vars_and_hostname(self._templar, task, {"inventory_hostname": host})
        variables = found["ansible_delegated_vars"][host]
        facts.check(variables, host)
        pairs = ", ".join("'%s': %s | default(omit)" % (name, name) for name in VARIABLES if name in variables)
        if not pairs:
            return {}
        templar = self._templar.copy_with_new_env(available_variables=variables)
        return templar.evaluate_expression(trust_as_template("{%s}" % pairs))


def _options(host, values):
    """Return the options of a rollout for the variables of a host."""
    options = {name: values["patch_" + name] for name in ROLLOUT if "patch_" + name in values}
    excluded = options.pop("exclude", [])
    try:
        held = [hold["name"] for hold in values.get("patch_holds", [])]
        excluded = (excluded.split(",") if isinstance(excluded, str) else excluded) + held
    except (KeyError, TypeError) as error:
        advice = "patch_exclude must list packages, and each item of patch_holds needs a name."
        raise AnsibleActionFail("Nothing was patched. Correct the variables of %s: %s" % (host, advice)) from error
    if excluded:
        options["exclude"] = excluded
    if not to_bool(values.get("careful", False)):
        options["reboot"] = "never"
    return options
