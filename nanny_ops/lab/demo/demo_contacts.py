"""The demo's made-up address book on mail1. Its new version starts and shows its page, but cannot export."""

from dataclasses import replace

from nanny_ops.lab.demo import demo_guests
from nanny_ops.lab.demo.demo_guests import MAIL
from nanny_ops.lab.guests.sealed import system
from nanny_ops.lab.guests.simulated import Package
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.lab import Lab

NAME, PORT = "demo-contacts", 8090
FOLDER = f"usr/share/{NAME}"
#: Answers and logs one request. Its paths are relative, since a simulated guest runs it in the folder of its files.
HANDLER = rf"""exec 2>>var/log/{NAME}.log
status=200
case "$1 $2" in
  'PUT /contacts/'*) echo "${{2##*/}}" >>srv/contacts ;;
  'GET /export') body=$(sort --unique srv/contacts) || status=500 ;;
  *) body='<h1>Contacts</h1>' ;;
esac
echo "$(date -u +%FT%TZ) $1 $2 $status" >&2
printf 'HTTP/1.0 %s \r\n\r\n%s\n' "$status" "$body"
"""
SERVER = rf"""use IO::Socket::INET;
$SIG{{PIPE}} = "IGNORE";
my $server = IO::Socket::INET->new(LocalPort => {PORT}, Listen => 5, ReuseAddr => 1) or die "cannot listen: $!";
while (my $client = $server->accept) {{
    my ($method, $path) = split " ", <$client>;
    while (<$client>) {{ last unless /\S/ }}
    open my $answer, "-|", "sh", "/{FOLDER}/handler", $method, $path;
    print {{$client}} readline $answer;
}}
"""
START = f"cd /; setsid perl /{FOLDER}/server.pl </dev/null >>/var/log/{NAME}.log 2>&1 & echo $! >/run/{NAME}.pid"
POSTINST = f"""#!/bin/sh
[ ! -f /run/{NAME}.pid ] || {{ kill "$(cat /run/{NAME}.pid)"; sleep 0.5; }}
{START}
"""
OLD = Deb(NAME, "1.4-1", {f"{FOLDER}/server.pl": SERVER, f"{FOLDER}/handler": HANDLER}, scripts={"postinst": POSTINST})
NEW = replace(OLD, version="1.4-2", files={**OLD.files, f"{FOLDER}/handler": HANDLER.replace("--unique", "--by-name")})
#: A simulated package has no files, so this puts the handler of the installed version in place.
SIMULATED_POSTINST = f"""cp {FOLDER}/handler-$(dpkg-query -W -f='${{Version}}' {NAME}) srv/{NAME}
simulated-server start {NAME} {PORT} srv/{NAME}.html
"""


def install(lab: Lab) -> None:
    """Start the address book, and offer its new version. Raises MachineError."""
    if lab.cluster.guests[MAIL].real:
        demo_guests.install(lab, MAIL, OLD, NEW)
        demo_guests.run_in(lab, MAIL, f"until grep -q ':{PORT:04X} ' /proc/net/tcp; do sleep 0.1; done")
        demo_guests.run_at_boot(lab, MAIL, START)
        return
    guest, page = lab.power.simulated(MAIL), f"srv/{NAME}.html"
    guest.write_packages([*guest.packages(), Package(NAME, OLD.version, NEW.version)])
    files = {f"{FOLDER}/handler-{deb.version}": str(deb.files[f"{FOLDER}/handler"]) for deb in (OLD, NEW)}
    system.write_files(guest, {**files, "var/lib/simulated/postinst": SIMULATED_POSTINST, page: "<h1>Contacts</h1>\n"})
    demo_guests.run_in(lab, MAIL, SIMULATED_POSTINST)


def add(lab: Lab, contact: str) -> None:
    """Store a contact, as a user does. Raises MachineError."""
    _request(lab, f"PUT /contacts/{contact}")


def export(lab: Lab) -> list[str] | None:
    """Return all contacts, or None if the server answers with an error. Raises MachineError."""
    _protocol, status, *contacts = _request(lab, "GET /export").split()
    return contacts if status == "200" else None


def _request(lab: Lab, line: str) -> str:
    if not lab.cluster.guests[MAIL].real:
        return demo_guests.run_in(lab, MAIL, f"sh srv/{NAME} {line}")
    client = rf'exec 3<>/dev/tcp/127.0.0.1/{PORT}; printf "{line} HTTP/1.0\r\n\r\n" >&3; cat <&3'
    return demo_guests.run_in(lab, MAIL, f"bash -c '{client}'")
