"""Play a run of a careful schedule on a WordPress, and write what its admin and its readers see.

``python -m tests.machines.wordpress_nights HOME`` runs in the namespaces of ``benchmarks._verdicts.site.run_apart``.
The guest is offered Debian's updates, twenty small ones, and a WordPress that breaks the blog. The node runs no own
scripts, and the control plane is one version ahead of its agent.
"""

import json
import os
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from benchmarks._verdicts.scenario import load_all
from benchmarks._verdicts.site import Site, site
from benchmarks._verdicts.trial import READY, Guest
from nanny_ops.lab.images.image import cache_dir
from tests.fakes.receiver import Mailbox, serve_mail
from tests.support.next_version import next_version
from tests.support.waiting import until

PACKAGES = "apache2 libapache2-mod-php8.2 mariadb-server wordpress"


class DebianGuest(Guest):
    """A guest whose offered updates count as Debian's own, so that they may be downgraded automatically."""

    def script(self, call: str) -> str:
        publish = "publish() { rm -r $TREES; add_repository $REPOSITORY Debian Debian stable bookworm; }"
        return super().script(f"{publish}\n{call}")


def answer(opened: Site, *words: str) -> Any:
    return json.loads(opened.command(*words, "--json").stdout)


def versions(guest: Guest) -> dict[str, str]:
    return dict(line.split() for line in guest.lines(f"dpkg-query --show {PACKAGES}"))


def night(opened: Site, guest: Guest, mailbox: Mailbox) -> dict[str, Any]:
    before = versions(guest)
    mailbox.mails.clear()
    opened.await_report(guest.vmid)
    ran = opened.command("schedule", "run", "weekly", "--watch")
    until(lambda: any("/console/reports/" in text for text in mails(mailbox)), "the mail with the report")
    (target,) = answer(opened, "report", "weekly")["targets"]
    return {
        "output": ran.stdout + ran.stderr,
        "mails": mails(mailbox),
        "target": target,
        "report": answer(opened, "patch", "show", target["order_id"])["report"],
        "serves": guest.does(f"within {READY} works"),
        "updated": [name for name, version in versions(guest).items() if version != before[name]],
        "pending": guest.pending(),
    }


def mails(mailbox: Mailbox) -> list[str]:
    """Return the subject and the text of each mail as one line, so that it does not matter where they are wrapped."""
    texts = [f"{mail['Subject']} {mail.get_body('plain').get_content()}" for mail in mailbox.mails]
    return [" ".join(text.split()) for text in texts]


def main(home: Path) -> None:
    (scenario,) = [one for one in load_all() if one.name == "wordpress"]
    image = scenario.image(cache_dir(dict(os.environ)))
    with (
        site(home, 1) as opened,
        opened.product(home, 1, next_version(home / "next")),
        serve_mail() as mailbox,
        (home / "guests.log").open("w", buffering=1) as log,
    ):
        guest = DebianGuest(opened, opened.lab.real_vmids()[0], scenario, log)
        guest.set_up(image)
        guest.must("add_innocents", "offer_harm", "publish")
        opened.await_report(guest.vmid)
        mail = ("--mail", "ops@example.com", "--server", f"127.0.0.1:{mailbox.port}", "--security", "none")
        opened.command("notification", "add", "me", *mail).check_returncode()
        day = f"{datetime.now(UTC) + timedelta(days=3):%a}".lower()  # its own window must not open meanwhile
        terms = ("--guest", str(guest.vmid), "--recheck", "0")
        opened.command("schedule", "add", "weekly", day, "02:00", *terms).check_returncode()
        nights = [night(opened, guest, mailbox)]
        (home / "seen.json").write_text(json.dumps(nights, indent=2))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
