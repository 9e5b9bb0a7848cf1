"""What the demo prepares after its story, and what it suggests to try."""

from nanny_ops.lab.demo import demo_contacts, demo_guests, demo_release, demo_shop
from nanny_ops.lab.demo.demo_guests import DB, WEB
from nanny_ops.lab.demo.demo_night import SCHEDULE
from nanny_ops.lab.demo.stage import Stage, allow_rehearsals
from nanny_ops.lab.guests.sealed import system
from nanny_ops.lab.guests.simulated import Package
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.lab import Lab

FILL = "mkdir /srv/data && mount -t tmpfs -o size=32m data /srv/data && head -c 32M /dev/zero > /srv/data/app.log"
#: An update that appears after the night, so that a patch by hand has something to install.
LATER = Deb("demo-fonts", "1.1-1", {})
EXPORT = f"http://localhost:{demo_contacts.PORT}/export"
#: Characters before the comment of a suggestion; a longer command pushes only its own comment aside.
COMMAND_WIDTH = 25
#: With prices, the assistant can say what a patch costs.
PRICES: dict[str, dict[str, float]] = {"node": {"monthly_rate": 300}, "storage": {"per_gb_month": 0.05}}


def prepare(stage: Stage, lab: Lab) -> None:
    """Give the other commands something to show. Raises MachineError."""
    for kind, price in PRICES.items():
        pricing = {"hourly_rate": 0, "currency": "EUR", **price}
        stage.post("/api/supply-catalog", {"name": f"any {kind}", "type": kind, "pricing": pricing})
    stage.check_for_updates({"kinds": ["host"]})
    if lab.real_vmids():
        allow_rehearsals(stage)
        demo_release.check(stage, lab)
        demo_guests.run_in(lab, WEB, FILL)
        demo_guests.install(lab, WEB, Deb(LATER.name, "1.0-1", {}), LATER)
    else:
        guest = lab.power.simulated(WEB)
        guest.write_packages([*guest.packages(), Package(LATER.name, "1.0-1", LATER.version)])
        system.start_endless_loop(guest, 4242, "demo-indexer")


def suggestions(lab: Lab) -> str:
    """Return the commands to try, each with what it shows."""
    commands = {
        "status": "what needs attention",
        "hold list": "the three faulty updates, which are now held",
        f"schedule run {SCHEDULE} --watch": "repeats the patch run; the faulty updates stay held",
        f"hold remove {demo_shop.NEW.name}": "releases that update, so that the next patch breaks db1 again",
        f"patch {WEB} --yes": "installs an update that appeared after the patch run",
        "patch downgrade mail1 --search --ask --dry-run": "the plan of a search for a faulty update",
        "cve list": "the CVE that is still open",
        "image list": "the Compose project on cache1; its Docker is SIMULATED",
    }
    if lab.real_vmids():
        commands |= {
            "patch db1 --rehearse --include-held demo-shop --yes": "the faulty version breaks only a clone",
            f"patch mail1 --include-held {demo_contacts.NAME} --yes": "breaks the export on mail1 again",
            f"patch downgrade mail1 --search --probe {EXPORT}": "then finds that update by bisection",
            "release-upgrade list": "what blocks the upgrade to a made-up Debian 13",
            f"investigate {WEB} --watch": "finds the file system that the demo filled",
        }
    else:
        commands[f'investigate {WEB} "Why is it slow?" --watch'] = "finds the process that the demo left in a busy loop"
    lines = [f"  nanny-ops {command:<{COMMAND_WIDTH}}  # {shows}" for command, shows in commands.items()]
    if lab.real_vmids():
        lines += ["To enter db1, as root:", f"  {demo_guests.pct_of(lab, DB)} exec {DB} -- bash"]
    else:
        lines += ["Rehearsals and release upgrades need real containers."]
    return "\n".join(lines)
