"""The spec of a patch that the database has lost, from the record that its agent gives back."""

from dataclasses import fields, replace

from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.patch_scripts.distribution import SERVED
from nanny_ops.protocol.patch import PatchRecord

#: A result is read by its spec, so every field that has reached the agent comes back.
_SENT = {field.name for field in fields(PatchSpec)} & {field.name for field in fields(PatchRecord)}


def of(sent: PatchRecord) -> PatchSpec:
    """Return the spec as far as the record tells it."""
    spec = PatchSpec(**{name: getattr(sent, name) for name in _SENT})
    # A spec names only a script that its request has chosen. The name has to tell, since the script may be lost too.
    if sent.script_id.rpartition("-")[0] in SERVED:
        spec = replace(spec, script_id="")
    # A registry's answer would count for the whole team; it is old by now, and nothing shows that it was asked for.
    if spec.images is not None:
        spec = replace(spec, images=replace(spec.images, ask=[]))
    return spec
