# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch a target that has no agent, over the connection that Ansible has to it; no Python is needed there."""

from __future__ import annotations

import shlex
import time
import uuid

from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure, AnsibleError
from ansible.module_utils.common.text.converters import to_text
from ansible.plugins.action import ActionBase
from ansible_collections.nanny.ops.plugins.module_utils import text
from ansible_collections.nanny.ops.plugins.module_utils.order import diff_of
from ansible_collections.nanny.ops.plugins.module_utils.terms import NO_PROTECTION
from ansible_collections.nanny.ops.plugins.plugin_utils import carried, facts, verdict
from ansible_collections.nanny.ops.plugins.plugin_utils.report import losses, masked, next_boot
from ansible_collections.nanny.ops.plugins.plugin_utils.script_run import Lost, NoResponse, Refused, ScriptRun

HOLD = {"name": {"type": "str", "required": True}, "reason": {"type": "str", "default": ""}}
SPEC = {
    "mode": {"type": "str", "choices": ["apply", "dry-run"], "default": "apply"},
    "exclude": {"type": "list", "elements": "str", "default": []},
    "holds": {"type": "list", "elements": "dict", "options": HOLD, "default": []},
    "only": {"type": "list", "elements": "str", "default": []},
    "security_only": {"type": "bool", "default": False},
    "dist_upgrade": {"type": "bool", "default": False},
    "autoremove": {"type": "bool", "default": False},
    "conffiles": {"type": "str", "choices": ["keep", "hold-back"], "default": "keep"},
    "repair": {"type": "bool", "default": False},
    "lock_timeout_seconds": {"type": "int", "default": 300},
    "timeout_seconds": {"type": "int", "default": 3600},
    "script": {"type": "path"},
    "script_args": {"type": "str", "default": ""},
    "reboot": {"type": "str", "choices": ["never", "if-required"], "default": "never"},
    "reboot_timeout_seconds": {"type": "int", "default": 600},
    "accept": {"type": "list", "elements": "str", "default": []},
    "output": {"type": "bool", "default": False},
}
#: A connection that is already root in its container; become would require sudo there.
ROOT_ALREADY = "proxmox_pct_remote"
#: With input on stdin a connection allocates no terminal, which would change line endings.
EMPTY_INPUT = b"\n"


class ActionModule(ActionBase):
    """Copies a script to the target, runs it and returns its result."""

    _supports_check_mode = True
    _supports_async = False

    def run(self, tmp=None, task_vars=None):
        """Run the task."""
        facts.check(task_vars)
        super().run(tmp, task_vars)
        _checked, options = self.validate_argument_spec(SPEC)
        if options["timeout_seconds"] < 1:
            raise AnsibleActionFail("timeout_seconds must be at least 1.")
        if self._task.check_mode:
            options["mode"] = "dry-run"
        if options["mode"] == "apply":
            self._display.warning(NO_PROTECTION + " A snapshot requires an agent; see nanny.ops.order.")
        environment = {}
        self._compute_environment_string(environment)
        environment["NANNY_KEEP_DOWNGRADES"] = "1"  # no control plane holds these versions here
        run = ScriptRun(self._execute, self._reset, time.sleep, "nanny-run-" + uuid.uuid4().hex, environment)
        try:
            system, _boot_id = run.inspect()
        except NoResponse as error:
            raise AnsibleConnectionFailure(to_text(error)) from error
        return self._to_result(run, options, self._patch(run, options, system, task_vars["inventory_hostname"]))

    def _patch(self, run, options, system, name):
        """Return the result of the run and how the script ended, None if that is unknown."""

        def to_result(outcome, reason, ended=None):
            return verdict.operation(name, options["mode"], outcome, reason, ended, options["holds"]), ended

        script, cause = self._script(options["script"], system)
        if not script:
            return to_result("unsupported", cause)
        try:
            ended = run.run(script, _interpreter(script), _arguments(options), options["timeout_seconds"])
        except Refused as error:
            return to_result(*verdict.refused(error.word, error.more))
        except Lost as error:
            return to_result("unknown", str(error))
        try:
            run.clear()
        except NoResponse as error:
            self._display.warning("The run's files in /var/tmp could not be removed: %s" % error)
        return to_result(*verdict.evaluate(ended, options["timeout_seconds"]), ended)

    def _script(self, path, system):
        if path:
            with open(self._find_needle("files", path), "rb") as file:
                return self._normalize(file.read()), ""
        ids = carried.system_ids(system)
        name, reason = carried.script_for(ids)
        if name:
            return carried.script(name), ""
        return b"", reason or "No bundled script supports %s; set the option script." % (
            ", ".join(ids) or "an unknown system"
        )

    def _normalize(self, script):
        """Convert a script's line endings for Linux, and warn if that changed it."""
        try:
            text.check_mark(script)
        except ValueError as error:
            raise AnsibleActionFail("The script cannot be read: %s." % error) from None
        try:
            plain = text.decode(script).encode()
        except ValueError:  # a script may hold other bytes
            return script
        if plain != script:
            self._display.warning("The script has a byte-order mark or Windows line endings; it was converted.")
        return plain

    def _to_result(self, run, options, patched):
        """Return the task's result, after a reboot if one is requested and required."""
        operation, ended = patched
        succeeded = operation["outcome"] in (*verdict.GOOD, *options["accept"])
        rebooted = succeeded and self._restart(run, options, operation, ended)
        succeeded = succeeded and operation["outcome"] != "not_rebooted"
        packages = bool(operation["package_list"])
        in_doubt = operation["outcome"] in ("unknown", "timed_out") and operation["package_list"] is None
        would = operation["mode"] == "apply" or self._task.check_mode
        result = {
            "changed": would and (packages or rebooted or in_doubt),
            "failed": not succeeded,
            "msg": "%s: %s" % (operation["outcome"], operation["reason"]),
            "order": operation,
            "rebooted": rebooted,
            "diff": diff_of(operation),
        }
        if losses(operation["report"]):
            self._display.warning("%s: %s" % (operation["target"], losses(operation["report"])))
        if options["output"] and ended:
            outputs = {"stdout": ended.stdout, "stderr": ended.stderr}
            result.update({key: masked(value.decode("utf-8", "replace")) for key, value in outputs.items()})
        return result

    def _restart(self, run, options, operation, ended):
        """Reboot the target if that is requested and required; return whether it came up again."""
        needed = (operation["report"] or {}).get("reboot_required")
        if options["reboot"] == "never" or options["mode"] != "apply" or not needed:
            return False
        problems = next_boot(ended.stdout) if ended else ""
        if problems:
            reason = "The target was patched, but not rebooted. %s" % problems
            operation.update(status="failed", outcome="not_rebooted", reason=reason)
            return False
        limit = options["reboot_timeout_seconds"]
        try:
            if run.restart(limit, time.monotonic):
                operation["report"].update(reboot_required=False, reboot_why=[])
                return True
            reason = "The target was patched, but did not come back from its reboot within %d s." % limit
        except Refused as error:
            reason = "The target was patched, but cannot reboot: %s" % verdict.refused(error.word, error.more)[1]
        except NoResponse as error:
            reason = "The target was patched, but the reboot request failed: %s" % error
        operation.update(status="failed", outcome="not_rebooted", reason=reason)
        return False

    def _execute(self, line, stdin):
        """Run a command line in the target's shell and return its output. Raises NoResponse."""
        connection = self._connection
        try:
            if connection.transport.rpartition(".")[2] == ROOT_ALREADY or connection.become is None:
                code, out, err = connection.exec_command(
                    "/bin/sh -c " + shlex.quote(line), in_data=stdin or EMPTY_INPUT, sudoable=False
                )
                out, err = to_text(out, errors="replace"), to_text(err, errors="replace")
            else:
                result = self._low_level_execute_command(line, in_data=stdin or EMPTY_INPUT, encoding_errors="replace")
                code, out, err = result["rc"], result["stdout"], result["stderr"]
        except AnsibleError as error:
            raise NoResponse(to_text(error)) from error
        if "nanny-run-" not in out:
            raise NoResponse("exit code %s: %s" % (code, masked(err.strip()[-500:])))
        return out

    def _reset(self):
        try:
            self._connection.reset()
        except AnsibleError as error:
            raise NoResponse(to_text(error)) from error


def _interpreter(script):
    """Return the interpreter and its argument from a script's first line, as the kernel parses them."""
    line = script[:256].partition(b"\n")[0]
    words = line[2:].decode("utf-8", "replace").strip().split(None, 1) if line.startswith(b"#!") else []
    if not words:
        raise AnsibleActionFail("The script names no interpreter: it must begin with '#!'.")
    return words


def _arguments(options):
    """Return the arguments of a script: ``--dry-run`` first, options as single words, then its own."""
    words = ["--dry-run"] if options["mode"] == "dry-run" else []
    exclude = sorted(set(options["exclude"]) | {hold["name"] for hold in options["holds"]})
    for name, names in (("exclude", exclude), ("only", options["only"])):
        if names:
            words.append("--%s=%s" % (name, ",".join(names)))
    flags = ("security_only", "dist_upgrade", "autoremove", "repair")
    words.extend("--" + name.replace("_", "-") for name in flags if options[name])
    if options["conffiles"] != "keep":
        words.append("--conffiles=" + options["conffiles"])
    words.append("--lock-timeout=%d" % options["lock_timeout_seconds"])
    try:
        return words + shlex.split(options["script_args"])
    except ValueError as error:
        raise AnsibleActionFail("script_args cannot be split into words: %s" % error) from error
