# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Claim a piece of work for the running playbook, or mark it as done; see the module's documentation."""

from __future__ import annotations

import os
import time

from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase
from ansible_collections.nanny.ops.plugins.module_utils.ledger import RUN, Ledger, LedgerError, owner_of

#: Seconds between polls for work that another playbook has claimed.
PAUSE = 0.5


class ActionModule(ActionBase):
    """Runs on the controller, as a child process of the playbook that claims the work."""

    TRANSFERS_FILES = False
    _requires_connection = False
    _VALID_ARGS = frozenset(("key", "directory", "state", "wait", "keep_days"))

    def run(self, tmp=None, task_vars=None):
        """Claim the work, or mark it as done."""
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(
            argument_spec={
                "key": {"type": "str", "required": True, "no_log": False},
                "directory": {"type": "path", "required": True},
                "state": {"type": "str", "choices": ["begun", "done"], "default": "begun"},
                "wait": {"type": "int", "default": 3600},
                "keep_days": {"type": "int", "default": 90},
            }
        )
        try:
            ledger = Ledger(options["directory"], options["key"])
            action = (
                self._check if self._task.check_mode else self._finish if options["state"] == "done" else self._claim
            )
            return {**result, **action(ledger, options)}
        except (LedgerError, OSError) as error:
            raise AnsibleActionFail(str(error)) from error

    def _check(self, ledger, options):
        done = ledger.is_done()
        return {"changed": not done, "mine": not done and options["state"] == "begun", "resumed": False}

    def _finish(self, ledger, options):
        changed = ledger.finish()
        ledger.prune(options["keep_days"])
        return {"changed": changed, "mine": False, "resumed": False}

    def _claim(self, ledger, options):
        me, deadline = owner_of(os.getppid(), os.environ.get(RUN, "")), time.monotonic() + options["wait"]
        while True:
            state = ledger.claim(me)
            if state != "busy":
                return {"changed": state in ("new", "resumed"), "mine": state != "done", "resumed": state == "resumed"}
            if time.monotonic() > deadline:
                raise LedgerError(
                    "another playbook has been working on %s for more than %d s" % (ledger.key, options["wait"])
                )
            time.sleep(PAUSE)
