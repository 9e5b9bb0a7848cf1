#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Add and sign patch scripts."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: script
short_description: Add patch scripts and sign them
version_added: 0.1.0
description:
  - A script is stored as an immutable version with a permanent ID.
  - The same script is never added twice, and scripts are never removed.
  - A signature shows who has approved a script.
  - The private key is read on the host that runs the module and never leaves it.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  name:
    description: The name of the script. Required to add one.
    type: str
  content:
    description: The content of the script.
    type: str
  src:
    description:
      - Path of the script on the host that runs the module.
      - Byte-order marks and Windows line endings are converted before hashing, with a warning; the same applies to
        O(content).
    type: path
  description:
    description: The purpose of the script.
    type: str
    default: ""
  script_id:
    description: ID of an existing script to sign, including shipped ones.
    type: str
  sha256:
    description:
      - Expected SHA-256 of the script O(script_id), so that only the reviewed content is signed.
      - Required with O(script_id).
    type: str
  signing_key:
    description:
      - File with an unencrypted Ed25519 private key in PEM. Its public key must be registered with the control plane.
      - Requires the Python library C(cryptography).
    type: path
requirements:
  - cryptography, for O(signing_key)
"""

EXAMPLES = r"""
---
- name: Add a custom script and sign it with this machine's key
  nanny.ops.script:
    name: refresh-only
    src: files/refresh-only.sh
    signing_key: /root/safe.pem
  register: added

- name: Sign a shipped script
  nanny.ops.script:
    script_id: apt-0123456789abcdef
    sha256: 6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b
    signing_key: /root/safe.pem
"""

RETURN = r"""
---
script:
  description: The script version; null if check mode would add it.
  returned: success
  type: dict
  contains:
    id:
      description: The ID, for the option C(script_id) of other modules.
      type: str
      returned: always
      sample: own-0123456789abcdef
    sha256:
      description: The SHA-256 of its content.
      type: str
      returned: always
      sample: 6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b
    shipped:
      description: Whether it is shipped with the control plane.
      type: bool
      returned: always
      sample: false
signed_by:
  description: IDs of the keys that have signed it.
  returned: success
  type: list
  elements: str
  sample: [9f2feb0f1ef425b292f2f94bc8482494]
"""

import hashlib

from ansible_collections.nanny.ops.plugins.module_utils import text
from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.signer import Signer

SPEC = {
    "name": {"type": "str"},
    "content": {"type": "str"},
    "src": {"type": "path"},
    "description": {"type": "str", "default": ""},
    "script_id": {"type": "str"},
    "sha256": {"type": "str"},
    "signing_key": {"type": "path", "no_log": False},
}


def work(module, plane):
    """Add the script if it is new, and sign it unless this key already has."""
    options = module.params
    signer = Signer(module, options["signing_key"]) if options["signing_key"] else None
    script, added = _get(plane, options) if options["script_id"] else _add(module, plane, options)
    known = _signed_by(plane, script)
    wanted = sorted({*known, signer.key_id}) if signer else known
    if wanted != known and script and not module.check_mode:
        body = {"key_id": signer.key_id, "signature": signer.sign(script["id"], script["sha256"])}
        plane.ask("sign script", body=body, repeat=True, script_id=script["id"])
    return {
        "changed": added or wanted != known,
        "script": script,
        "signed_by": known if module.check_mode else wanted,
        "diff": {"before": {"signed_by": known}, "after": {"signed_by": wanted}},
    }


def _get(plane, options):
    script = plane.ask("script", script_id=options["script_id"])
    if script["sha256"] != options["sha256"].lower():
        raise ControlPlaneError(
            "'%s' has the SHA-256 %s, not the given one. Nothing was signed." % (script["id"], script["sha256"])
        )
    return script, False


def _add(module, plane, options):
    given = options["content"].encode() if options["src"] is None else _read(options["src"])
    content = _decode(given, options["src"])
    if content.encode() != given:
        module.warn("The script had a byte-order mark or Windows line endings; it was converted for Linux.")
    sha256 = hashlib.sha256(content.encode()).hexdigest()
    same = [row for row in plane.every("scripts", name=options["name"]) if row["sha256"] == sha256]
    if same or module.check_mode:
        return (same[0] if same else None), not same
    body = {"name": options["name"], "content": content, "description": options["description"]}
    return plane.ask("add script", body=body, repeat=True), True


def _read(path):
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError as error:
        raise ControlPlaneError("'%s' cannot be read as a script: %s" % (path, error)) from error


def _decode(content, path):
    try:
        return text.decode(content)
    except ValueError as error:
        raise ControlPlaneError("'%s' cannot be read as a script: %s" % (path, error)) from error


def _signed_by(plane, script):
    if not script:
        return []
    try:
        response = plane.ask("script signatures", script_id=script["id"])
    except ControlPlaneError as error:
        if error.status == 404:  # it has no signature by a valid key
            return []
        raise
    return sorted(signature["key_id"] for signature in response["signatures"])


def main():
    """Run as a module."""
    run(
        work,
        SPEC,
        required_one_of=[("name", "script_id")],
        mutually_exclusive=[("name", "script_id"), ("content", "src"), ("content", "script_id"), ("src", "script_id")],
        required_by={"content": "name", "src": "name"},
        required_together=[("script_id", "sha256")],
    )


if __name__ == "__main__":
    main()
