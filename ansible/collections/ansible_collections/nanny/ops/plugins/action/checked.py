# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a module that sends credentials, unless facts have replaced variables that its options may come from."""

from __future__ import annotations

from ansible.plugins.action.normal import ActionModule as NormalAction
from ansible_collections.nanny.ops.plugins.plugin_utils import facts


class ActionModule(NormalAction):
    """The action of the modules that meta/runtime.yml routes here; it also protects the admin's own playbooks."""

    def run(self, tmp=None, task_vars=None):
        """Check the facts, and run the module."""
        facts.check(task_vars)
        return super().run(tmp, task_vars)
