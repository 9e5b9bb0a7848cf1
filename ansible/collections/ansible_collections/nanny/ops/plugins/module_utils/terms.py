# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Module options of an order besides its agent and target, named as in the API."""

from __future__ import annotations

NO_PROTECTION = "No snapshot, no rollback: this patch cannot be undone."
HOOK = {
    "stage": {"type": "str", "choices": ["pre", "post"], "required": True},
    "script_id": {"type": "str", "required": True},
    "args": {"type": "list", "elements": "str"},
    "timeout_seconds": {"type": "int"},
    "on_failure": {"type": "str", "choices": ["must-succeed", "ignore", "always"]},
}
PROBE = {
    "kind": {
        "type": "str",
        "choices": ["unit", "tcp", "http", "command", "load", "services", "check"],
        "required": True,
    },
    "unit": {"type": "str"},
    "host": {"type": "str"},
    "port": {"type": "int"},
    "url": {"type": "str"},
    "path": {"type": "str"},
    "status": {"type": "int"},
    "body": {"type": "str"},
    "argv": {"type": "list", "elements": "str"},
    "most": {"type": "float"},
    "timeout_seconds": {"type": "int"},
}
#: Sent with the order; omitted options get the control plane's defaults.
TERMS = {
    "mode": {"type": "str", "choices": ["apply", "dry-run"], "default": "apply"},
    "as_shown": {"type": "str"},
    "reason": {"type": "str"},
    "timeout_seconds": {"type": "int"},
    "expires_at": {"type": "str"},
    "script_id": {"type": "str"},
    "script_args": {"type": "str"},
    "exclude": {"type": "list", "elements": "str"},
    "only": {"type": "list", "elements": "str"},
    "security_only": {"type": "bool"},
    "cves": {"type": "list", "elements": "str"},
    "include_held": {"type": "list", "elements": "str"},
    "ignore_exclusion": {"type": "bool"},
    "emergency": {"type": "str"},
    "dist_upgrade": {"type": "bool"},
    "autoremove": {"type": "bool"},
    "conffiles": {"type": "str", "choices": ["keep", "hold-back"]},
    "repair": {"type": "bool"},
    "lock_timeout_seconds": {"type": "int"},
    "protect": {"type": "str", "choices": ["none", "prefer-snapshot", "require-snapshot", "require-backup"]},
    "backup_max_age_hours": {"type": "int"},
    "backup_storage": {"type": "str"},
    "keep_backups": {"type": "bool"},
    "undo_losses": {"type": "bool"},
    "save_packages": {"type": "bool"},
    "replace_packages": {"type": "bool"},
    "rollback": {"type": "str", "choices": ["auto", "never"]},
    "snapshot_keep": {"type": "int"},
    "snapshot_max_age_hours": {"type": "int"},
    "start_stopped": {"type": "bool"},
    "rehearse": {"type": "bool"},
    "restart_services": {"type": "bool"},
    "restart_except": {"type": "list", "elements": "str"},
    "update_images": {"type": "bool"},
    "portainer_stacks": {"type": "bool"},
    "run_updaters": {"type": "bool"},
    "accept_outside_data": {"type": "list", "elements": "str"},
    "bake_seconds": {"type": "int"},
    "hooks": {"type": "list", "elements": "dict", "options": HOOK},
    "probes": {"type": "list", "elements": "dict", "options": PROBE},
}


def warn_if_unprotected(module, terms):
    """Warn if a patch installs updates with the snapshot and the backup switched off."""
    if terms.get("mode") == "apply" and terms.get("protect") == "none":
        module.warn(NO_PROTECTION + " For a guest, set 'protect: prefer-snapshot'.")
