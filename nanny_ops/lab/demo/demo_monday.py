"""The story's second part: an update that has passed the night fails in use, and a downgrade takes it back."""

import textwrap
import time

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.lab.demo import demo_contacts, demo_guests
from nanny_ops.lab.demo.demo_guests import MAIL
from nanny_ops.lab.demo.narration import say
from nanny_ops.lab.demo.stage import Stage
from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import silence

#: The contacts that are added before the night and after it; an export follows each.
BEFORE, SINCE = ["Ada", "Ben", "Cem"], ["Dora", "Emil", "Fay"]
#: Seconds. A log has whole seconds, and requests in those of a patch or a check do not count.
AFTER_A_CHECK = 2
#: Characters of a line, as in the report.
WIDTH = 100


def prepare(lab: Lab) -> None:
    """Install the address book and use it, so that its log shows what has worked. Raises MachineError."""
    demo_contacts.install(lab)
    _use(lab, BEFORE)


def play(stage: Stage, lab: Lab) -> None:
    """Let the fault show, and downgrade the application. Raises MachineError if that is not the story."""
    patched = _packages(lab)
    time.sleep(AFTER_A_CHECK)
    if _use(lab, SINCE) is not None:
        raise MachineError("The export on mail1 should fail since its patch.")
    say(f"\nMonday: users add {', '.join(SINCE)} to the address book on mail1, and its export fails.")
    say("Each guest is monitored for a week after its patch. A dry run checks mail1 immediately.")
    stage.run("patch mail1 --dry-run")
    story = _story(stage)
    say("The cause is not known yet. 'nanny-ops status' shows the failure, and how to find the faulty update:")
    say(textwrap.fill(" ".join([story.symptom, *story.notes[:1]]), WIDTH, initial_indent="  ", subsequent_indent="  "))
    say(f"'{story.way_back}' would find it by bisection. To save time, the demo downgrades it directly:")
    stage.show(f"patch downgrade mail1 {demo_contacts.NAME} --yes")
    time.sleep(silence.RESTART_GRACE.total_seconds())  # requests during the restarts after a downgrade do not count
    contacts = demo_contacts.export(lab)
    if contacts != BEFORE + SINCE:
        raise MachineError(f"The export on mail1 should have all contacts after the downgrade, not {contacts}.")
    if _packages(lab) != patched | {demo_contacts.NAME: demo_contacts.OLD.version}:
        raise MachineError(f"The downgrade should have changed only {demo_contacts.NAME}.")
    stage.check_for_updates({"vmids": [MAIL]})  # sees that export, which confirms the cause
    say(f"\nThe export works again, with Monday's data: {', '.join(contacts)}. All other updates remain installed.")


def _use(lab: Lab, contacts: list[str]) -> list[str] | None:
    """Add contacts, and return the last export."""
    exported = None
    for contact in contacts:
        demo_contacts.add(lab, contact)
        exported = demo_contacts.export(lab)
    return exported


def _packages(lab: Lab) -> dict[str, str]:
    return dict(line.split("\t") for line in demo_guests.run_in(lab, MAIL, "dpkg-query -W").splitlines())


def _story(stage: Stage) -> Story:
    (guest,) = (one for one in stage.items("/api/proxmox/guests") if one["vmid"] == MAIL)
    story = msgspec.convert(guest["story"] or {}, Story)
    if "--search" not in story.way_back:
        raise MachineError(f"The regression check of mail1 should have offered a search. {story.next_step}")
    return story
