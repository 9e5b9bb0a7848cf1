"""Play two runs of a careful schedule on real containers, and write what its admin and its users see.

``python -m tests.machines.two_nights HOME`` runs in the namespaces of ``benchmarks._verdicts.site.run_apart``.
The node runs no own scripts, and the control plane is one version ahead of its agent.
"""

import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from benchmarks._verdicts.scenario import load_all
from benchmarks._verdicts.site import START, Site, site
from benchmarks._verdicts.trial import READY, Guest
from nanny_ops.lab.guests.service_image import service_image
from nanny_ops.lab.images.image import cache_dir
from tests.fakes.receiver import Mailbox, serve_mail
from tests.support.next_version import next_version

#: A package that is no part of Redis breaks it, among 21 innocent ones, of which it loads one.
SCENARIOS = ("unknown-directive", "ordinary")


def night(opened: Site, guests: list[Guest], mailbox: Mailbox) -> dict[str, Any]:
    seen = len(mailbox.mails)
    ran = opened.command("schedule", "run", "weekly", "--watch")
    deadline = time.monotonic() + START
    while time.monotonic() < deadline and not any(mail["Subject"].count("weekly") for mail in mailbox.mails[seen:]):
        time.sleep(1)
    return {
        "output": ran.stdout + ran.stderr,
        "mails": [f"{mail['Subject']}\n{mail.get_body('plain').get_content()}" for mail in mailbox.mails[seen:]],
        "serves": [guest.does(f"within {READY} works") for guest in guests],
        "pending": [guest.pending() for guest in guests],
    }


def main(home: Path) -> None:
    scenarios, image = {one.name: one for one in load_all()}, service_image(cache_dir(dict(os.environ)))
    with (
        site(home, len(SCENARIOS)) as opened,
        opened.product(home, len(SCENARIOS), next_version(home / "next")),
        serve_mail() as mailbox,
        (home / "guests.log").open("w", buffering=1) as log,
        ThreadPoolExecutor() as pool,
    ):
        vmids = opened.lab.real_vmids()
        guests = [Guest(opened, vmid, scenarios[name], log) for vmid, name in zip(vmids, SCENARIOS, strict=True)]
        list(pool.map(lambda guest: guest.set_up(image), guests))
        for vmid in vmids:
            opened.await_report(vmid)
        mail = ("--mail", "ops@example.com", "--server", f"127.0.0.1:{mailbox.port}", "--security", "none")
        opened.command("notification", "add", "me", *mail).check_returncode()
        day = f"{datetime.now(UTC) + timedelta(days=3):%a}".lower()  # its own window must not open meanwhile
        chosen = [word for vmid in vmids for word in ("--vmid", str(vmid))]
        opened.command("schedule", "add", "weekly", day, "02:00", *chosen).check_returncode()
        (home / "nights.json").write_text(json.dumps([night(opened, guests, mailbox) for _ in range(2)], indent=2))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
