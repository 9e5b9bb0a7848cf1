# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report the results of plays to the control plane."""

from __future__ import annotations

DOCUMENTATION = r"""
name: report
type: aggregate
short_description: Reports results and drift of any play to the control plane
version_added: 0.1.0
description:
  - At the end of a playbook, sends the control plane its name, whether it ran in check mode, its duration, each host's
    result, and the tasks that changed something or did not succeed.
  - A change reported in check mode is drift; C(nanny-ops play list --drift) lists such runs.
  - Sends one request at the end, with at most 5000 hosts and 2000 tasks, and counts what it omits.
  - Never fails a play. An unreachable control plane causes one warning, and delays the end of the playbook by at most
    O(request_tries) times O(request_timeout) seconds plus the pauses between attempts.
  - For tasks with C(no_log) only the name is sent. For other tasks no results are sent except the failure message.
  - A playbook that is interrupted, or that Ansible cannot read, is not reported.
author:
  - The authors of nanny-ops (@nanny-ops)
requirements:
  - It must be enabled, for example with C(callbacks_enabled = nanny.ops.report) in C(ansible.cfg).
extends_documentation_fragment:
  - nanny.ops.control_plane.plugin
options:
  request_timeout:
    description: Time limit of each request attempt in seconds.
    type: int
    default: 5
    ini:
      - section: callback_nanny_ops_report
        key: request_timeout
    env:
      - name: NANNY_OPS_REPORT_TIMEOUT
  request_tries:
    description: Number of attempts. A report that has arrived is not counted twice.
    type: int
    default: 2
    ini:
      - section: callback_nanny_ops_report
        key: request_tries
    env:
      - name: NANNY_OPS_REPORT_TRIES
  report_diff:
    description:
      - Whether to send diffs too, if the play runs with C(--diff).
      - Diffs may contain whole files. Only operators see them in the control plane, with likely secrets masked.
    type: bool
    default: false
    ini:
      - section: callback_nanny_ops_report
        key: report_diff
    env:
      - name: NANNY_OPS_REPORT_DIFF
  team_id:
    description: Name or ID of the team to report to. Defaults to the only team of the token's owner.
    type: str
    ini:
      - section: callback_nanny_ops_report
        key: team_id
    env:
      - name: NANNY_OPS_REPORT_TEAM
"""

EXAMPLES = r"""
---
# ansible.cfg
# [defaults]
# callbacks_enabled = nanny.ops.report
#
# NANNY_URL=https://ops.example.com:8443 NANNY_TOKEN=... ansible-playbook site.yml --check
"""

import os
import time
import uuid

from ansible import context
from ansible.plugins.callback import CallbackBase
from ansible.release import __version__
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError, control_plane
from ansible_collections.nanny.ops.plugins.module_utils.play import Play, diffs_of, is_hidden, message_of, since

CONNECTION = ("url", "token", "ca_file", "validate_certs", "request_timeout", "request_tries")


class CallbackModule(CallbackBase):
    """Collects results while a playbook runs, and sends them at its end."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "nanny.ops.report"
    CALLBACK_NEEDS_ENABLED = True

    def __init__(self, display=None, options=None):
        """Start without a playbook."""
        super().__init__(display=display, options=options)
        self._recorder, self._play, self._key, self._counted = None, "", "", {}

    def v2_playbook_on_start(self, playbook):
        """Start recording."""
        name = os.path.basename(getattr(playbook, "_file_name", "") or "")
        self._recorder = Play(name, bool(context.CLIARGS.get("check")), __version__, time.time)
        self._key = str(uuid.uuid4())

    def v2_playbook_on_play_start(self, play):
        """Record the name of the play."""
        self._play = play.get_name().strip()

    def v2_runner_on_start(self, host, task):
        """Record the start of a task on a host."""
        if self._recorder:
            self._recorder.start(host.get_name(), task._uuid)

    def v2_runner_on_ok(self, result):
        """Record a change."""
        self._record(result, "changed" if result.is_changed() else "")

    def v2_runner_on_failed(self, result, ignore_errors=False):
        """Record a failure."""
        self._record(result, "ignored" if ignore_errors else "failed")

    def v2_runner_on_unreachable(self, result):
        """Record an unreachable host."""
        self._record(result, "unreachable")

    def v2_runner_on_skipped(self, result):
        """Record only the duration."""
        self._record(result, "")

    def v2_playbook_on_stats(self, stats):
        """Send the report, unless no playbook has run."""
        recap = {host: stats.summarize(host) for host in stats.processed}
        recorder, self._recorder = self._recorder, None
        if recorder is None:
            return
        body, self._counted = recorder.report(since(recap, self._counted)), recap
        if self.get_option("team_id"):
            body["team_id"] = self.get_option("team_id")
        try:
            plane = control_plane({name: self.get_option(name) for name in CONNECTION})
            plane.ask("report play", body=body, key=self._key)
        except ControlPlaneError as error:
            self._display.warning("This play was not reported to the control plane. %s" % error)

    def _record(self, result, state):
        if not self._recorder:
            return
        host, task = result.host.get_name(), result.task
        seconds = self._recorder.end(host, task._uuid)
        if not state:
            return
        task_result = result.result
        hidden = is_hidden(task_result) or task.no_log is True
        message = message_of(task_result) if state != "changed" and not hidden else ""
        diff = self._diff(task_result) if state == "changed" and not hidden else ""
        self._recorder.record(
            state,
            host,
            task.get_name().strip(),
            self._play,
            str(task.action),
            seconds,
            hidden=hidden,
            message=message,
            diff=diff,
        )

    def _diff(self, task_result):
        diffs = diffs_of(task_result) if self.get_option("report_diff") else []
        return self._get_diff(diffs) if diffs else ""
