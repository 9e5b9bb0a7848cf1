"""An image fails by day, and the search in the mail downgrades it after its snapshot and its saved copy have gone.

``python -m tests.integration.applications.failing_by_day HOME`` runs in namespaces of its own.
"""

import json
import os
import re
import shlex
import sys
from pathlib import Path

from benchmarks._verdicts.site import EMAIL, START, Site, site
from nanny_ops.lab.guests.docker_image import docker_image
from nanny_ops.lab.images.image import cache_dir
from tests.fakes.receiver import serve_mail
from tests.integration.applications.moving_tag import REPOSITORY, boot
from tests.integration.applications.patching import REGISTRY, STAYS, compose, service
from tests.support.docker_lab import READY, DockerGuest
from tests.support.waiting import until

CRASHES = "until test -e /data/upload; do sleep 1; done; echo 'panic: runtime error: index out of range' >&2; exit 2"
SAVED = "docker images --format '{{.Tag}}' | grep -c nanny-ops-saved || true"
OFFER = re.compile(r"'nanny-ops (patch downgrade \S+ --search[^']*)'")


def play(opened: Site, guest: DockerGuest, mails: list[str]) -> dict[str, str]:
    def succeed(line: str) -> str:
        done = opened.command(*shlex.split(line))
        sys.stderr.write(f"$ {line}\n{done.stderr}{done.stdout}")
        assert done.returncode == 0
        return done.stdout

    def running() -> str:
        return guest.sh("docker exec shop-app-1 cat /version /data/upload")

    patch, seen = f"patch {guest.vmid} --images --yes", {}
    guest.registry.push("app:latest", f"echo 1 >/version; {STAYS}")
    guest.sh(f"{REPOSITORY}; {READY}")
    guest.up("shop", compose(service("app", "", "volumes: [data:/data]")) + "volumes: {data: {}}\n")
    opened.await_report(guest.vmid)
    guest.registry.push("app:latest", f"echo 2 >/version; {CRASHES}")
    succeed(patch)

    guest.sh("docker exec shop-app-1 sh -c 'echo monday >/data/upload'")
    until(lambda: int(guest.sh("docker inspect --format '{{.RestartCount}}' shop-app-1")) > 5, "it crashes", pause=2)
    succeed(f"patch {guest.vmid} --dry-run")  # as the daily check does
    succeed(f"patch downgrade {guest.vmid}")
    (command, *_) = until(lambda: OFFER.findall(" ".join(" ".join(mails).split())), "a mail's offer", seconds=START)

    succeed(f"snapshot prune --guest {guest.vmid} --keep 0 --watch")
    until(lambda: not json.loads(succeed("snapshot list --json")), "the snapshot is gone", pause=2)
    seen["saved"] = guest.sh(f"docker image prune --force >/dev/null; {SAVED}")
    seen["saved_after_prune"] = guest.sh(f"docker image prune --all --force >/dev/null; {SAVED}")
    seen["result"] = succeed(f"{command} --yes")  # in place of the answer at a terminal
    seen["after_downgrade"] = running()
    repeat = f"patch downgrade {guest.vmid} image:{REGISTRY}/app:latest --allow-vendor --yes --json"
    seen["repeat"] = json.loads(succeed(repeat))["outcome"]

    succeed(patch)
    seen["held"] = succeed("hold list")
    seen["after_next_patch"] = running()
    guest.registry.push("app:latest", f"echo 3 >/version; {STAYS}")
    succeed(patch)
    return seen | {"after_correction": running(), "holds": succeed("hold list --json --suspects").strip()}


def main(home: Path) -> None:
    with site(home, 1) as opened, serve_mail() as mailbox:
        guest = boot(opened, opened.lab.real_vmids()[0], docker_image(cache_dir(dict(os.environ))))
        with opened.product(home, 1):
            server = f"--server=127.0.0.1:{mailbox.port}"
            opened.command("notification", "add", "me", "--mail", EMAIL, server, "--security=none").check_returncode()
            (home / "seen.json").write_text(json.dumps(play(opened, guest, mailbox.texts)))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
