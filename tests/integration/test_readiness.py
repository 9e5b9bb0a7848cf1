"""The readiness check against the real apt of a Debian 12, with small repositories in place of Debian's."""

import hashlib
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.images.image import lay_image, lift_image
from nanny_ops.machine.release import apt_files, readiness
from nanny_ops.machine.release.readiness import Checked
from nanny_ops.machine.run import run
from nanny_ops.machine.targets.target import Lxc
from tests.integration.apt_vendor import install
from tests.integration.debian_root import Root, image_of
from tests.support.containers import need_real_containers
from tests.support.signed_repository import Signer

pytestmark = pytest.mark.lxc

SOURCES = "/etc/apt/sources.list.d"
DEBIAN = "deb [trusted=yes] file:/srv/debian bookworm main\n"
TRIXIE = {
    "base-files": "",
    "libold1t64": "Conflicts: libold1\n",
    "nanny-demo-web": "Depends: libold1t64\nBreaks: gone\n",
}


@pytest.fixture
def guest(tmp_path: Path) -> Iterator[Root]:
    """Debian 12 whose only source is a mirror that has Debian 13 too."""
    need_real_containers()
    lay_image(image_of("bookworm"), tmp_path / "root")
    try:
        root = Root(tmp_path / "root", ["sh"])
        shutil.rmtree(root.path / SOURCES.lstrip("/"))
        root.write("/etc/apt/sources.list", DEBIAN)
        publish(root, "debian", "trixie", TRIXIE, origin="Debian")
        yield root
    finally:
        lift_image(tmp_path / "root")


def publish(
    root: Root, name: str, suite: str, packages: dict[str, str], *, origin: str = "Vendor", codename: str = ""
) -> Path:
    """Write the indexes of a suite with the version 99 of some packages, and return its Release file."""
    index = "".join(
        f"Package: {package}\nVersion: 99\nArchitecture: all\n{fields}Filename: {package}.deb\n"
        f"Size: 1000\nSHA256: {'0' * 64}\n\n"
        for package, fields in packages.items()
    )
    folder, digest = f"/srv/{name}/dists/{suite}", hashlib.sha256(index.encode()).hexdigest()
    root.write(f"{folder}/main/binary-all/Packages", index)
    head = f"Origin: {origin}\nSuite: {suite}\nCodename: {codename or suite}\nArchitectures: all\nComponents: main\n"
    sums = f"SHA256:\n {digest} {len(index)} main/binary-all/Packages\n"
    root.write(f"{folder}/Release", f"{head}Date: Thu, 01 Jan 2026 00:00:00 UTC\n{sums}")
    return root.path / folder.lstrip("/") / "Release"


def target_of(root: Root) -> Lxc:
    def inside(argv: list[str], **options: Any) -> Any:
        return run(["unshare", "--net", "chroot", str(root.path), *argv[argv.index("--") + 1 :]], **options)

    return Lxc(101, {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, inside)


def check(root: Root) -> tuple[Checked, dict[str, list[str]]]:
    """Return a result, and level and text of its checks by name, without that of the missing Proxmox VE."""
    checked, texts = readiness.check(target_of(root), None), dict[str, list[str]]()
    for item in checked.readiness.checks:
        if item.name != "proxmox-api":
            texts.setdefault(item.name, []).append(f"{item.level}: {item.text}")
    return checked, texts


def test_a_check_changes_nothing_and_its_edits_give_the_sources_that_it_has_simulated(guest: Root) -> None:
    install(guest, Deb("libold1", "1"), Deb("gone", "1"))
    stanza = "# Gr\xfc\xdfe\r\nTypes: deb\r\nURIs: file:/srv/debian\r\nSuites: @-security\r\n %-updates\r\n"
    stanza += "Components: main\r\nTrusted: yes\r\n"
    sources = guest.path / SOURCES.lstrip("/") / "debian.sources"
    guest.write(f"{SOURCES}/ignored.list.save", "deb file:/nowhere bookworm main\n")
    sources.write_bytes(stanza.replace("@", "bookworm").replace("%", "oldstable").encode("latin-1"))
    sources.chmod(0o600)
    guest.write("/etc/apt/apt.conf.d/99release", 'APT::Default-Release "bookworm";\n')
    guest.write("/etc/apt/apt.conf.d/99hook", 'APT::Update::Pre-Invoke { "touch /root/hook"; };\n')
    for suite, codename in (("trixie-security", ""), ("trixie-updates", ""), ("oldstable-updates", "bookworm-updates")):
        publish(guest, "debian", suite, {}, origin="Debian", codename=codename)
    before = guest.digest()
    checked, texts = check(guest)
    assert guest.digest() == before
    assert texts == {"removals": ["attention: apt would remove these packages, which were installed on purpose: gone."]}
    found = checked.readiness
    assert (found.removals, found.packages, found.download_bytes, found.upgradable) == (["gone"], 3, 3000, True)

    for _ in range(2):
        apt_files.write(target_of(guest), checked.files)
    assert sources.read_bytes() == stanza.replace("@", "trixie").replace("%", "trixie").encode("latin-1")
    assert (sources.stat().st_mode & 0o777, guest.run("apt-get update").exit_code) == (0o600, 0)
    assert guest.read("/etc/apt/apt.conf.d/99release") == 'APT::Default-Release "trixie";\n'
    guest.write("/etc/apt/sources.list", f"# edited meanwhile\n{DEBIAN}")
    with pytest.raises(MachineError, match="has changed since it was read"):
        apt_files.write(target_of(guest), checked.files)


def test_each_other_repository_is_judged_by_its_new_suite_and_its_key(guest: Root) -> None:
    lines = [f"deb [trusted=yes] file:/srv/{name} main" for name in ("late bookworm", "dead bookworm", "Debian_12 any")]
    publish(guest, "late", "bookworm", {})
    publish(guest, "Debian_12", "any", {})
    for name, signer in (("good", Signer()), ("weak", Signer(binds_with_sha1=True)), ("legacy", Signer())):
        signer.sign(publish(guest, name, "trixie", {}))
        key = "etc/apt/trusted.gpg" if name == "legacy" else f"usr/share/keyrings/{name}.gpg"
        (guest.path / key).write_bytes(signer.keyring())
        lines.append(f"deb {'' if name == 'legacy' else f'[signed-by=/{key}]'} file:/srv/{name} bookworm main")
    guest.write(f"{SOURCES}/vendors.list", "\n".join(lines))
    checked, texts = check(guest)
    assert [text.partition(" bookworm ")[0] for text in texts.pop("repository")] == [
        "blocker: file:/srv/late",
        "unknown: file:/srv/dead",
    ]
    assert [text.partition(". Debian")[0] for text in texts.pop("signing-key")] == [
        "attention: The key of file:/srv/legacy trixie is only in /etc/apt/trusted.gpg",
        "attention: The key of file:/srv/weak trixie relies on SHA-1, SHA-224 or DSA",
    ]
    assert list(texts) == ["old-repository", "vendor-packages"]  # these small suites lack most that is installed
    suites = [line.split()[-2] for line in checked.files[f"{SOURCES}/vendors.list"].after.splitlines()]
    assert suites == ["bookworm", "bookworm", "any", "trixie", "trixie", "trixie"]


@pytest.mark.parametrize("has_indexes", [True, False])
def test_a_package_that_the_new_suite_of_its_vendor_lacks_is_named(guest: Root, has_indexes: bool) -> None:
    install(guest, Deb("db-server", "1"), Deb("db-shell", "1"))
    publish(guest, "db", "bookworm/8.0", {"db-server": "", "db-shell": ""})
    publish(guest, "db", "trixie/8.0", {"db-shell": ""})
    guest.write(f"{SOURCES}/db.list", "deb [trusted=yes] file:/srv/db bookworm/8.0 main\n")
    if has_indexes:
        guest.run("apt-get update")
    before = guest.digest()
    (text,) = check(guest)[1]["vendor-packages"]
    assert guest.digest() == before
    if has_indexes:
        assert "file:/srv/db trixie/8.0 lacks db-server, which file:/srv/db bookworm/8.0 has." in text
    else:
        assert "Neither file:/srv/db trixie/8.0 nor another source has" in text


def test_new_servers_and_web_applications_with_a_database_are_named(guest: Root) -> None:
    install(guest, Deb("mediawiki", "1"), Deb("php8.2-fpm", "1"))
    starts = "Pre-Depends: init-system-helpers\n"
    wiki = "Section: web\nDepends: apache2, php8.4-fpm, php-sqlite3\n"
    new = {"mediawiki": wiki, "apache2": starts, "php8.4-fpm": starts, "php-sqlite3": ""}
    publish(guest, "debian", "trixie", TRIXIE | new, origin="Debian")
    checks = {one.name: one for one in check(guest)[0].readiness.checks}
    assert "newly install and start apache2." in checks["new-servers"].text
    assert "maintenance/run.php update" in checks["web-application"].remedy


def test_a_download_whose_size_apt_does_not_tell_is_not_an_empty_one(guest: Root) -> None:
    failing = 'case "$*" in *--print-uris*dist-upgrade) exit 100 ;; esac\nexec /usr/bin/apt-get "$@"\n'
    guest.write("/usr/sbin/apt-get", f"#!/bin/sh\n{failing}")
    (guest.path / "usr/sbin/apt-get").chmod(0o755)
    _, texts = check(guest)
    assert texts["disk-space"][0].startswith("unknown: apt did not tell the size")
    assert "were not looked for" in texts["new-servers"][0]


def test_a_trial_unpacks_nothing_through_a_link_into_the_guest(guest: Root) -> None:
    """Of two packages of one source, the first has a link to /etc, and the second a file below that link."""
    build = """set -e
    pack() { # name, version
        mkdir -p /root/$1/DEBIAN
        printf 'Package: %s\\nVersion: %s\\nSource: web\\nArchitecture: all\\nMaintainer: M\\nDescription: D\\n' "$@" \\
            >/root/$1/DEBIAN/control
        dpkg-deb --build /root/$1 /srv/web/$1_$2.deb
    }
    mkdir -p /srv/web /root/a/usr/sbin /etc/systemd/system/multi-user.target.wants
    touch /etc/systemd/system/multi-user.target.wants/nginx.service
    cp /bin/true /root/a/usr/sbin/nginx
    pack a 1; pack b 1; dpkg -i /srv/web/*.deb; rm /srv/web/*.deb
    ln -s /etc /root/a/usr/sbin/link; mkdir -p /root/b/usr/sbin/link; touch /root/b/usr/sbin/link/strayed
    pack a 2; pack b 2; cd /srv/web
    for file in *.deb; do
        dpkg-deb -f $file
        printf 'Filename: %s\\nSize: %s\\nSHA256: %.64s\\n\\n' $file $(wc -c <$file) "$(sha256sum $file)"
    done >Packages
    """
    assert guest.run(build).exit_code == 0
    guest.write(f"{SOURCES}/web.list", "deb [trusted=yes] copy:/srv/web ./\n")
    # Like a container, it has a root of its own, and /proc.
    enter = 'cd "$0" && mount -t proc proc proc && pivot_root . mnt && umount -l /mnt && exec "$@"'

    def inside(argv: list[str], **options: Any) -> Any:
        words = argv[argv.index("--") + 1 :]
        return run(["unshare", "--net", "--mount", "sh", "-c", enter, str(guest.path), *words], **options)

    before = guest.digest()
    checked = readiness.check(Lxc(101, {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, inside), None)
    assert [(one.service, one.result, one.detail) for one in checked.readiness.trials] == [("nginx", "passed", "")]
    assert guest.digest() == before


def test_the_facts_of_an_untidy_guest_are_read(guest: Root) -> None:
    publish(guest, "debian", "sid", {}, origin="Debian")
    files = {
        f"{SOURCES}/sid.list": DEBIAN.replace("bookworm", "sid"),
        "/etc/apt/preferences.d/stay": "Package: base-files\nPin: version 12*\nPin-Priority: 1001\n\n"
        "Package: *\nPin: release a=oldstable\nPin-Priority: 1\n",
        "/etc/postgresql/15/main/postgresql.conf": "",
        "/etc/sysctl.conf": "#net.ipv6.conf.all.forwarding=1\n net.ipv4.ip_forward = 1\nvm.swappiness=1\n",
        "/etc/sysctl.d/own.conf": "vm.swappiness = 1\n",
        "/opt/my app/venv/pyvenv.cfg": "home = /usr/bin\n",
        "/opt/uv/pyvenv.cfg": "home = /root/.local/share/uv/python/bin\n",
        "/usr/local/lib/python3.11/dist-packages/flask-3.0.dist-info/METADATA": "",
        "/etc/cron.d/report": "CRON_TZ=Europe/Kiev\n#TZ=US/Pacific\nTZ='Europe/Berlin'\n",
        "/usr/share/zoneinfo/zone.tab": "DE\t+5230+01322\tEurope/Berlin\n",
        **{f"/usr/share/zoneinfo/{zone}": "" for zone in ("Europe/Kiev", "Europe/Berlin", "US/Pacific")},
        "/run/systemd/system/x": "",
        "/tmp/notes": "keep",
    }
    for path, text in files.items():
        guest.write(path, text)
    guest.run("ln -s ../sysctl.conf /etc/sysctl.d/99-sysctl.conf; apt-mark hold nanny-demo-lib")
    _, texts = check(guest)
    said = {
        "holds": "blocker: These packages are on hold, and would keep others at the old release: nanny-demo-lib.",
        "sources": "blocker: These sources name a release after Debian 13: file:/srv/debian sid.",
        "plan": "blocker: apt would leave the system at Debian 12",
        "sysctl": "blocker: Debian 13 does not read /etc/sysctl.conf, which sets net.ipv4.ip_forward=1.",
        "pins": "a=oldstable",
        "postgresql": "15/main",
        "python-venv": "modules: /opt/my app/venv.",
        "modules": "dist-packages: flask-3.0.",
        "time-zone": "tzdata-legacy: Europe/Kiev in /etc/cron.d/report.",
        "tmp": "the 1 file there",
    }
    assert {name: said.get(name, "?") in text for name, (text,) in texts.items()} == dict.fromkeys(said, True), texts


@pytest.mark.parametrize(
    ("source", "names"),
    [("\ufeff" + DEBIAN, ["sources", "plan"]), (DEBIAN.replace("debian", "nowhere"), ["repository", "plan"])],
)
def test_an_upgrade_that_cannot_be_simulated_is_unknown(guest: Root, source: str, names: list[str]) -> None:
    guest.write("/etc/apt/sources.list", source)
    _, texts = check(guest)
    assert (list(texts), texts["plan"][0].partition(":")[0]) == (names, "unknown")


@pytest.mark.parametrize(
    ("system", "state", "names"),
    [
        ('ID=ubuntu\nVERSION_ID="24.04"', "blocked", {"release-upgrader", "not-simulated", "old-repository"}),
        ("ID=alpine\nVERSION_ID=3.22.1", "unknown", {"not-simulated", "old-repository"}),
        ('ID=debian\nVERSION_ID="11"', "unknown", {"not-simulated"}),
        ('ID=debian\nVERSION_ID="13"', "current", set()),
        ("ID=arch", "unsupported", set()),
    ],
)
def test_other_systems_are_never_ready_or_upgradable(guest: Root, system: str, state: str, names: set[str]) -> None:
    guest.write("/usr/lib/os-release", f"{system}\n")
    guest.write("/etc/apk/repositories", "http://m.example/alpine/v3.22/main\nhttp://m.example/alpine/edge/testing\n")
    checked, texts = check(guest)
    assert (checked.readiness.state, set(texts), checked.readiness.upgradable, checked.files) == (
        state,
        names,
        False,
        {},
    )


def test_a_guest_that_does_not_answer_is_unknown() -> None:
    stopped = Lxc(101, {"PATH": "/usr/bin:/bin"}, lambda _, **options: run(["false"], **options))
    found = readiness.check(stopped, None).readiness
    assert (found.state, found.names("unknown")) == ("unknown", ["unreadable"])
