"""What is known to break between Debian 12 and 13, by Debian's release notes and the trackers of the programs."""

import re
from collections.abc import Collection, Iterator, Sequence

from nanny_ops.machine.release import interpreters
from nanny_ops.machine.release.check import found, listed, repair
from nanny_ops.machine.release.facts import Facts
from nanny_ops.machine.release.simulation import Move
from nanny_ops.protocol.readiness import Check, ServiceTrial
from nanny_ops.protocol.text.plural import counted

MOVE = Move("bookworm", "trixie", "12", "13")
#: MiB of a separate /boot: its size, and its free space.
BOOT_SIZE, BOOT_FREE = 768, 300
_FORWARDING = re.compile(r".*[./](?:ip_forward|forwarding)=1")
#: The names that Debian 13's tzdata has though zone.tab lacks them.
_KEPT_ZONE = re.compile(
    r"(?:Africa/Timbuktu|Atlantic/Jan_Mayen|Asia/(?:Chongqing|Harbin|Istanbul|Kashgar|Tel_Aviv)"
    r"|America/(?:Atka|Coral_Harbour|Ensenada|Montreal|Nipigon|Pangnirtung|Porto_Acre|Rainy_River|Santa_Isabel"
    r"|Shiprock|Thunder_Bay|Virgin|Yellowknife)|Australia/(?:Canberra|Currie|Yancowinna)"
    r"|Europe/(?:Belfast|Nicosia|Tiraspol)|Pacific/(?:Johnston|Samoa|Yap)) "
)
_PHP_SERVERS = ("php8.2-fpm", "libapache2-mod-php8.2")
#: Packages whose presence alone decides.
_BY_PACKAGE = {
    "rabbitmq-server": found(
        "rabbitmq",
        "blocker",
        "RabbitMQ cannot be upgraded directly from the version of Debian 12 to that of Debian 13.",
        "Drain its queues, and run 'rabbitmqctl export_definitions /var/lib/rabbitmq/definitions.json'. "
        + repair(
            "moves /var/lib/rabbitmq/mnesia aside once, restarts rabbitmq-server, and runs "
            "'rabbitmqctl import_definitions /var/lib/rabbitmq/definitions.json'",
            "rabbitmq",
        ),
    ),
    "mariadb-server": found(
        "mariadb",
        "attention",
        "MariaDB goes from 10.11 to 11.8, which cannot recover from a crash of the old server.",
        "Run 'mariadb-dump --all-databases >/var/backups/mariadb.sql' first. The upgrade stops the old server itself, "
        "and goes no further unless it stops cleanly.",
    ),
    "bacula-director": found(
        "bacula",
        "attention",
        "Bacula's catalog gets a new schema, which can take hours and needs twice its space.",
        "Dump the catalog and make room for it first, and give the upgrade a longer '--timeout'.",
    ),
    "strongswan-charon": found(
        "strongswan",
        "attention",
        "strongSwan moves from ipsec.conf to swanctl, and 'apt-get autoremove' may then remove its old daemon.",
        "Run 'apt-mark manual strongswan-charon strongswan-starter' to keep it.",
    ),
}


def checks(
    facts: Facts,
    removals: Collection[str],
    installs: Collection[str],
    *,
    boots: bool,
    trials: Sequence[ServiceTrial] = (),
) -> Iterator[Check]:
    """Yield what is found; ``boots`` is whether the system has a kernel of its own, unlike a container."""
    yield from (check for package, check in _BY_PACKAGE.items() if package in facts.states)
    if "dovecot-core" in facts.states:
        yield _dovecot(next((trial for trial in trials if trial.service == "dovecot"), None))
    if "pdns-recursor" in facts.states and facts.has("old_recursor"):
        yield _recursor(facts.all("old_recursor"))
    yield from _php(facts, removals, installs)
    yield from _data(facts)
    yield from interpreters.checks(facts)
    yield from _settings(facts, installs)
    yield from _system(facts, boots=boots)
    if boots:
        yield from _boot(facts, installs)
        yield from _grub(facts)


def explained(facts: Facts) -> list[str]:
    """Return the services whose rejected configuration has a check of its own here."""
    return ["dovecot", "pdns-recursor"] if facts.has("old_recursor") else ["dovecot"]


def _dovecot(trial: ServiceTrial | None) -> Check:
    guide = "https://doc.dovecot.org/main/installation/upgrade/2.3-to-2.4.html"
    if trial and trial.result == "passed":
        text = "Dovecot 2.4 accepts the configuration, but has other defaults and variables than 2.3."
        return found("dovecot", "attention", text, f"Read {guide}, and try a login after the upgrade.", after=True)
    text = "Dovecot 2.4 cannot read the configuration of 2.3, so mail would stop."
    if trial and trial.result == "failed":
        text += f" {trial.detail}"
    first = (
        f"Write a configuration for 2.4 into a file outside /etc/dovecot, from what 'doveconf -n' prints and {guide}."
    )
    deed = (
        "renames each *.ucf-dist and *.dpkg-dist below /etc/dovecot to its name without that ending, moves your other "
        "files for 2.3 away, and copies the new one to /etc/dovecot/conf.d/99-local.conf"
    )
    remedy = f"{first} {repair(deed, 'dovecot')}"
    return found("dovecot", "blocker", text, remedy)


def _recursor(files: Sequence[str]) -> Check:
    text = (
        "PowerDNS Recursor 5.2 reads its settings as YAML. It would not start, or would start without your old-style "
        f"settings in {listed(files)}."
    )
    first = (
        "Write the same settings as YAML into /etc/powerdns/recursor.yml, which version 4 ignores, and check again. "
        "https://doc.powerdns.com/recursor/appendices/yamlconversion.html explains the conversion. Otherwise: "
    )
    deed = "writes that file from what the new 'rec_control show-yaml' prints, and restarts pdns-recursor"
    return found("pdns-recursor", "blocker", text, first + repair(deed, "pdns-recursor"))


def _php(facts: Facts, removals: Collection[str], installs: Collection[str]) -> Iterator[Check]:
    if "php8.2-fpm" in removals and facts.has("php_socket"):
        remedy = "Name /run/php/php-fpm.sock instead, which follows the installed version, and reload the web server."
        text = f"The socket of PHP 8.2 is named in {listed(facts.all('php_socket'))}. The site would answer 502."
        yield found("php-socket", "blocker", text, remedy)
    if lost := [name for name in _PHP_SERVERS if name in removals and name.replace("8.2", "8.4") not in installs]:
        text = f"apt would remove {listed(lost)} without installing PHP 8.4 in its place."
        remedy = f"Run 'apt install {' '.join(name.replace('8.2', '') for name in lost)}' first."
        yield found("php", "blocker", text, remedy)
    if "php8.2-common" in facts.states and any(name.startswith("php8.") for name in (*removals, *installs)):
        yield found(
            "php",
            "attention",
            "Debian 13 has PHP 8.4 instead of 8.2. Settings and pools in /etc/php/8.2 do not apply to it.",
            "Check that your applications support PHP 8.4. If they need settings or pools of yours: "
            + repair("copies these to the same places in /etc/php/8.4"),
            after=True,
        )


def _data(facts: Facts) -> Iterator[Check]:
    for cluster in facts.all("cluster"):
        version, _, name = cluster.partition("/")
        if version.isdecimal() and int(version) < 17:
            yield found(
                "postgresql",
                "attention",
                f"The cluster {cluster} stays with PostgreSQL {version}, for which Debian 13 has no fixes.",
                f"After the upgrade, run 'apt-get install postgresql-17' and 'pg_upgradecluster {version} {name}'. "
                f"If the installation has made an empty cluster 17/{name}, remove that first with "
                f"'pg_dropcluster --stop 17 {name}'. "
                "Reindex databases for which PostgreSQL warns of another collation version.",
                after=True,
            )


def _settings(facts: Facts, installs: Collection[str]) -> Iterator[Check]:
    zones = [place for place in facts.all("old_zone") if not _KEPT_ZONE.match(place)]
    if zones and "tzdata-legacy" not in (*installs, *facts.states):
        text = f"Debian 13 has old names of time zones only in tzdata-legacy: {listed(zones)}."
        remedy = "Write today's name there, such as America/New_York for US/Eastern; 'tzselect' finds it."
        yield found("time-zone", "attention", text, remedy)
    if facts.has("slapd_ciphers"):
        text = f"slapd changes to OpenSSL, which has other names for ciphers: {listed(facts.all('slapd_ciphers'))}."
        remedy = "Remove TLSCipherSuite or olcTLSCipherSuite first, and set it in OpenSSL's words after the upgrade."
        yield found("slapd", "attention", text, remedy, after=True)


def _system(facts: Facts, *, boots: bool) -> Iterator[Check]:
    if facts.one("architecture") == "i386":
        text = "Debian 13 has no kernel for i386, and fewer packages."
        yield found("i386", "blocker" if boots else "attention", text, "Install the system anew as amd64.")
    if facts.has("domain_controller") and "samba" in facts.states and "samba-ad-dc" not in facts.states:
        text = "Samba is a domain controller, which Debian 13 has in a package of its own."
        yield found("samba-ad-dc", "blocker", text, "Run 'apt install samba-ad-dc' first.")
    if not facts.has("systemd"):
        return
    if lost := set(facts.all("sysctl")) - set(facts.all("sysctl_kept")):
        # No health check inside the guest sees that it has stopped forwarding.
        forwards = any(_FORWARDING.fullmatch(setting) for setting in lost)
        text = f"Debian 13 does not read /etc/sysctl.conf, which sets {listed(lost)}."
        remedy = "Copy these settings to a file such as /etc/sysctl.d/local.conf."
        yield found("sysctl", "blocker" if forwards else "attention", text, remedy, after=True)
    if (files := facts.one("tmp_files")).isdecimal() and int(files):
        text = f"At the reboot /tmp becomes a tmpfs in memory, which hides the {counted(int(files), 'file')} there."
        yield found("tmp", "attention", text, "Move away what you need, or run 'systemctl mask tmp.mount'.")


def _boot(facts: Facts, installs: Collection[str]) -> Iterator[Check]:
    boot = facts.space("/boot")
    if boot and boot.mount == "/boot":
        text = f"/boot has {boot.size} MiB, of which {boot.free} are free; Debian asks for {BOOT_SIZE} and {BOOT_FREE}."
        if boot.free < BOOT_FREE:
            yield found("boot-space", "blocker", text, "Remove old kernels, or enlarge /boot.")
        elif boot.size < BOOT_SIZE * 0.9:  # df does not count the file system's own blocks
            yield found("boot-space", "attention", text, "Enlarge /boot, or later kernels will not fit.", after=True)
    if facts.has("encrypted") and "systemd-cryptsetup" not in (*installs, *facts.states):
        text = "/etc/crypttab lists encrypted disks, but the upgrade would not install systemd-cryptsetup."
        remedy = "Let apt install recommended packages, and check again. Otherwise: " + repair(
            "runs 'apt-get install -y systemd-cryptsetup'", "cryptsetup"
        )
        yield found("cryptsetup", "blocker", text, remedy)
    if facts.has("plain_crypt"):
        text = f"cryptsetup has other defaults for plain disks, and would misread {listed(facts.all('plain_crypt'))}."
        remedy = (
            "Add what is missing of 'cipher=aes-cbc-essiv:sha256,size=256,hash=ripemd160' to them in /etc/crypttab."
        )
        yield found("cryptsetup", "blocker", text, remedy)
    if facts.has("interface"):
        yield found(
            "interface-names",
            "attention",
            f"The new systemd may give another name to {listed(facts.all('interface'))}.",
            "Fix the name in a .link file in /etc/systemd/network, or keep the console of the guest at hand.",
        )


def _grub(facts: Facts) -> Iterator[Check]:
    if "grub-pc" not in facts.states:
        return
    remedy = "Run 'dpkg-reconfigure grub-pc' in the guest, and choose the disk from which it boots."
    if facts.has("grub_unread"):
        yield found("grub-disk", "unknown", "The disk on which grub-pc installs itself could not be read.", remedy)
    elif facts.has("grub_missing"):
        text = f"grub-pc would stop the upgrade, since its disk is missing: {listed(facts.all('grub_missing'))}."
        yield found("grub-disk", "blocker", text, remedy)
    elif facts.has("grub_no_disk"):
        yield found("grub-disk", "blocker", "grub-pc would stop the upgrade, since no disk is recorded for it.", remedy)
