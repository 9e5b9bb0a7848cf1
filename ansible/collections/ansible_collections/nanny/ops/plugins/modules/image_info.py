#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List the container images of guests."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: image_info
short_description: List the container images of guests
version_added: 0.3.0
description:
  - Lists the Docker images in guests as of the last update check. Images with an update are listed first.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  state:
    description: Only images in this state.
    type: str
    choices: [pending, unknown, unchecked, up_to_date, pinned, built, stopped]
"""

EXAMPLES = r"""
---
- name: List the images that have an update
  nanny.ops.image_info:
    state: pending
  register: outdated
"""

RETURN = r"""
---
images:
  description: The image of each service.
  returned: success
  type: list
  elements: dict
  contains:
    name:
      description: The name of the guest.
      type: str
      returned: always
      sample: apps
    project:
      description: The Compose project.
      type: str
      returned: always
      sample: shop
    service:
      description: The service.
      type: str
      returned: always
      sample: web
    image:
      description: The image with its tag.
      type: str
      returned: always
      sample: nginx:latest
    state:
      description: Whether it has an update, as in O(state).
      type: str
      returned: always
      sample: pending
    why:
      description: Why a patch skips the image. Empty if a patch does not skip it.
      type: str
      returned: always
      sample: files_differ
    version:
      description: The version that runs; empty if the image's labels have none.
      type: str
      returned: always
      sample: 1.27.0
    newest_version:
      description: The version of a pending image; empty if it is unknown.
      type: str
      returned: always
      sample: 1.27.1
    notes_url:
      description: The link to the release notes; empty if the image's labels have none.
      type: str
      returned: always
      sample: https://github.com/nginx/nginx/releases
    newer_tag:
      description: The newest tag of the same form and major version; empty if none is known.
      type: str
      returned: always
      sample: 16.4-alpine
    newer_major_tag:
      description: The newest tag of the same form with a higher major version; empty if none is known.
      type: str
      returned: always
      sample: 17.2-alpine
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

STATES = ["pending", "unknown", "unchecked", "up_to_date", "pinned", "built", "stopped"]
SPEC = {"state": {"type": "str", "choices": STATES}}


def work(module, plane):
    """Return the images that match."""
    return {"changed": False, "images": plane.every("images", state=module.params["state"])}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
