"""Which services a patch restarts, how it restarts them, and the reason for each service that it does not restart."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.service_system import CONTAINER_NAMESPACE, OLD_LIBRARY, ServiceSystem

pytestmark = [pytest.mark.process, pytest.mark.safeguard]

#: A real service for each pattern of the protected services.
PROTECTED = """
    dbus dbus-broker systemd-logind elogind user@1000 getty@tty1 serial-getty@ttyS0 emergency rescue rc-local local
    cron-daily apt-daily-upgrade unattended-upgrades dnf-automatic-install packagekit gdm3 kdm nodm sddm wdm xdm lightdm
    slim lxdm greetd xrdp-sesman mythtv-backend networking NetworkManager ModemManager wpa_supplicant ifup@eth0
    openvswitch-switch ovs-vswitchd bluetooth bird6 quagga frr keepalived systemd-networkd dhcpcd dhclient connman iwd
    ppp firewalld proxmox-firewall openvpn@office tinc strongswan ipsec wg-quick@wg0 tailscaled zerotier-one netbird
    nebula ocserv nfs-server tgt linstor-satellite rclone-mount mergerfs sshfs virtiofsd systemd-nspawn@a rke2-server
    k0sworker nomad docker containerd podman crio kubelet k3s lxcfs lxd incus libvirtd virtqemud xendomains
    qemu-guest-agent qemu-ga iscsid open-iscsi multipathd zfs-fuse glusterd drbd ceph-osd@1 corosync corosync-qdevice
    pacemaker sbd watchdog-mux pve-cluster pve-ha-lrm pve-guests pve-container@100 pve-lxc-syscalld qmeventd
    proxmox-backup-proxy nanny-agent nanny-ops rc rcS rcK killprocs mount-ro debug-shell pve-manager nanny-job-1 reboot
    soft-reboot poweroff halt kexec exit suspend hibernate hybrid-sleep systemd-reboot systemd-poweroff systemd-halt
    systemd-kexec systemd-exit systemd-suspend systemd-hibernate systemd-hybrid-sleep
"""
BACKUPS = "bacula-fd bareos-sd urbackupsrv veeamservice backuppc duplicati amanda burp kopia restic borgmatic rsync"
RELOADED = "pvedaemon pveproxy spiceproxy pvestatd pvescheduler pve-firewall"
ORDINARY = "nginx postgresql@15-main ssh cron rsyslog localstack rcon"


@pytest.fixture
def machine(tmp_path: Path) -> ServiceSystem:
    return ServiceSystem(tmp_path)


@pytest.mark.parametrize(
    ("patterns", "names"),
    [("protected", PROTECTED), ("backups", BACKUPS), ("reloaded", RELOADED)],
    ids=["protected", "backups", "reloaded"],
)
def test_each_list_matches_its_services_and_no_ordinary_service(
    machine: ServiceSystem, patterns: str, names: str
) -> None:
    every = " ".join([*names.split(), *ORDINARY.split()])
    run = machine.shell(f'for name in {every}; do ! service_among "$name.service" "${patterns}" || echo "$name"; done')
    assert run.lines == names.split()


def test_stale_service_is_restarted_and_current_service_is_not(machine: ServiceSystem) -> None:
    machine.unit("web")
    machine.unit("pveproxy")
    machine.unit("current", is_stale=False)
    run = machine.patch()
    assert run.calls == ["try-reload-or-restart pveproxy.service", "try-restart web.service"]
    assert (run.notes.restarted, run.left) == (["pveproxy.service", "web.service"], {})


@pytest.mark.parametrize(
    "text",
    [
        "options --inventory=none; report_services true report_restarts",
        "options --inventory=none --restart-services --dry-run; report_services true report_restarts",
        "options --inventory=none --restart-services; report_services false report_restarts",
    ],
    ids=["without the option", "dry run", "failed upgrade"],
)
def test_stale_service_is_only_listed_when_restarts_are_not_allowed(machine: ServiceSystem, text: str) -> None:
    machine.unit("web")
    run = machine.shell(text)
    assert (run.calls, run.notes.restarted, run.left) == ([], [], {"web.service": ""})
    assert run.notes.stale[0].packages == ["libssl3"]


@pytest.mark.parametrize(
    ("name", "properties", "why"),
    [
        ("mine", {}, "excepted"),
        ("theirs", {}, "excepted"),
        ("corosync", {}, "protected"),
        ("bacula-fd", {}, "job"),
        ("web", {"Transient": "yes"}, "no_service"),
        ("web", {"Type": "oneshot"}, "protected"),
        ("web", {"RefuseManualStop": "yes"}, "protected"),
        ("web", {"TriggeredBy": "web.timer", "UnitFileState": "static"}, "job"),
        ("web", {"TriggeredBy": "web.path"}, "job"),
        ("web", {"TriggeredBy": "web.timer", "UnitFileState": "enabled"}, ""),
        ("web", {"TriggeredBy": "web.socket", "Transient": "no", "RefuseManualStop": "no", "Type": "simple"}, ""),
    ],
)
def test_name_and_properties_of_a_unit_decide_its_restart(
    machine: ServiceSystem, name: str, properties: dict[str, str], why: str
) -> None:
    machine.unit(name, is_stale=True, on_restart=None, **properties)
    run = machine.patch("--restart-services --restart-except=other,mi* --restart-except=theirs.service")
    assert (run.left, run.calls) == (({f"{name}.service": why}, []) if why else ({}, [f"try-restart {name}.service"]))


@pytest.mark.parametrize(
    ("link", "user", "state", "why"),
    [
        ("RequiredBy", "corosync", "active", "protected"),
        ("BoundBy", "mine", "active", "excepted"),
        ("ConsistsOf", "restic", "active", "job"),
        ("RequiredBy", "listed", "active", "needrestart"),
        ("RequiredBy", "by-program", "active", "needrestart"),
        ("RequiredBy", "corosync", "inactive", ""),
        ("WantedBy", "corosync", "active", ""),
    ],
)
def test_service_is_not_restarted_if_systemd_would_restart_a_spared_service_with_it(
    machine: ServiceSystem, link: str, user: str, state: str, why: str
) -> None:
    rules = "$nrconf{blacklist_rc} = [qr(^listed)];\n$nrconf{blacklist} = [qr(/by-program$)];\n"
    machine.write("etc/needrestart/needrestart.conf", rules)
    machine.unit("db", RequiredBy="network.target middle.service")
    machine.write("units/network.target", "ActiveState=active\n")
    machine.unit("middle", is_stale=False, on_restart=None, **{link: f"db.service {user}.service"})
    machine.unit(user, is_stale=False, ActiveState=state)
    run = machine.patch("--restart-services --restart-except=mine")
    assert (run.left, run.calls) == (({"db.service": why}, []) if why else ({}, ["try-restart db.service"]))


def test_configuration_of_needrestart_excludes_services_and_programs(machine: ServiceSystem) -> None:
    main = "$nrconf{override_rc} = {\n  qr(^off\\d) => 0,\n  qr(^on) => 0,\n  # qr(^comment) => 0,\n};\n"
    machine.write("etc/needrestart/needrestart.conf", main + "$nrconf{blacklist_mappings} = [qr(^comment)];\n")
    own = "$nrconf{override_rc}{qr(^on)} = 1;\n$nrconf{blacklist} = [qr(^/usr/bin/tail$)];\n"
    machine.write("etc/needrestart/conf.d/own.conf", own)
    for name in ("off1", "on", "comment"):
        machine.unit(name)
    machine.process("tail", "/system.slice/follow.service", program="/usr/bin/tail (deleted)")
    run = machine.patch()
    assert run.left == {"off1.service": "needrestart", "follow.service": "needrestart"}
    assert run.notes.restarted == ["comment.service", "on.service"]


def test_processes_that_are_no_system_service_are_listed_and_not_restarted(machine: ServiceSystem) -> None:
    machine.process("systemd", "/init.scope", pid=1)
    machine.process("kvm", "/qemu.slice/100.scope")
    machine.process("tmux", "/user.slice/user-0.slice/session-1.scope")
    machine.process("syncthing", "/user.slice/user@1000.service/app.slice/syncthing.service")
    machine.process("bash", "/system.slice/cron.service")
    machine.process("perl", "/system.slice/ssh.service")
    run = machine.patch()
    protected = dict.fromkeys(["init", "qemu:100", "user@1000.service"], "protected")
    assert (run.left, run.calls) == (protected | dict.fromkeys(["tmux", "bash", "perl"], "no_service"), [])


def test_daemon_of_cron_and_interpreter_of_a_service_count_as_their_service(machine: ServiceSystem) -> None:
    machine.process("cron", "/system.slice/cron.service")
    machine.process("crond", "/system.slice/crond.service", program="/bin/busybox")
    machine.process("python3", "/system.slice/shop.service/worker")
    assert machine.patch("").left == {"cron.service": "", "crond.service": "", "shop.service": ""}


def test_processes_of_this_job_and_of_containers_are_ignored(machine: ServiceSystem) -> None:
    group = "/system.slice/runner.service"
    parent = machine.process("bash", group, parent=machine.process("su").name)
    machine.process("sh", group, pid="job", parent=parent.name, session=77)
    machine.process("tee", "/system.slice/other.service", session=77)
    machine.process("python3", "/system.slice/nanny-job-1.service")
    machine.process("nginx", "/lxc/100/ns/system.slice/nginx.service", namespace=CONTAINER_NAMESPACE)
    machine.process("perl", group, session=78)
    run = machine.patch()
    assert (run.left, run.calls) == ({"perl": "no_service"}, [])


def test_only_replaced_code_of_the_system_makes_a_process_stale(machine: ServiceSystem) -> None:
    maps = {
        "data": OLD_LIBRARY.replace("r-xp", "rw-s"),
        "present": OLD_LIBRARY.removesuffix(" (deleted)"),
        **{
            name: OLD_LIBRARY.replace("/usr/lib/", f"/{name}/")
            for name in ("tmp", "bin", "sbin", "lib", "lib64", "opt")
        },
    }
    for name, line in maps.items():
        machine.process(name, maps=line)
    assert set(machine.patch("").left) == {"bin", "sbin", "lib", "lib64", "opt"}


def test_result_of_each_restart_is_checked(machine: ServiceSystem) -> None:
    machine.unit("refuses", on_restart="exit 1")
    for name, state in (("crashes", "failed"), ("loops", "activating"), ("idle", "inactive")):
        end = (
            f"echo ActiveState={state} >units/{name}.service; grep -l {name} proc/*/comm | sed s/comm/maps/ | xargs rm"
        )
        machine.unit(name, on_restart=end)
    machine.unit("lingers", on_restart="")
    run = machine.patch()
    failed = ["refuses.service", "crashes.service", "loops.service"]
    assert run.left == dict.fromkeys(failed, "failed") | {"lingers.service": "still_stale"}
    assert run.notes.restarted == ["idle.service", "lingers.service"]
    assert run.lines[-1].split()[-3:] == failed


def test_services_are_restarted_in_their_start_order(machine: ServiceSystem) -> None:
    machine.unit("app", After="data.target")
    machine.write("units/data.target", "Id=data.target\nAfter=db.service\n")
    machine.unit("db", After="app.service queue.service")
    machine.unit("queue")
    assert machine.patch().notes.restarted == ["queue.service", "db.service", "app.service"]


@pytest.mark.parametrize("is_downgrade", [False, True])
def test_named_services_are_restarted_only_if_they_run_or_a_downgrade_revives_them(
    machine: ServiceSystem, is_downgrade: bool
) -> None:
    for name, state in (("runs", "active"), ("stopped", "inactive"), ("broken", "failed"), ("docker", "active")):
        machine.unit(name, is_stale=False, ActiveState=state)
    machine.unit("stale")
    machine.write("units/qemu.slice", "ActiveState=active\n")
    machine.write("units/r*", "ActiveState=active\n")
    names = "runs.service,stopped.service,broken.service,docker.service,stale.service,qemu.slice,r*"
    run = machine.patch(f"--restart-services --restart-also={names}", f"starts_failed={str(is_downgrade).lower()}")
    # A downgrade also resets the start limit of a running service, which a search restarts many times.
    reset = [f"{verb} {name}.service" for name in ("broken", "runs", "stale") for verb in ("reset-failed", "restart")]
    assert run.calls == (reset if is_downgrade else ["try-restart runs.service", "try-restart stale.service"])


@pytest.mark.parametrize(("init", "verb"), [("sysvinit", "restart"), ("openrc", "--nodeps restart")])
def test_without_systemd_only_a_running_init_script_is_restarted(tmp_path: Path, init: str, verb: str) -> None:
    machine = ServiceSystem(tmp_path, init)
    for name in ("app", "db", "docker"):
        machine.init_script(name)
    machine.init_script("stopped", status="exit 3")
    machine.init_script("ends", status=f"! grep -q ends {tmp_path}/calls")
    machine.process("../init.d/app")
    machine.process("tmux")
    machine.write("run/openrc/deptree", "depinfo_0_service='app'\ndepinfo_0_iafter_0='db'\n")
    run = machine.patch()
    assert run.calls == [f"{verb} {name}" for name in ("db", "app", "ends")]
    others = dict.fromkeys(["stopped", "tmux", "../init.d/app"], "no_service")
    assert run.left == {"docker": "protected", "ends": "failed"} | others


@pytest.mark.parametrize("is_downgrade", [False, True])
def test_only_a_downgrade_revives_a_crashed_service_of_openrc(tmp_path: Path, is_downgrade: bool) -> None:
    machine = ServiceSystem(tmp_path, "openrc")
    for name in ("crashed", "stopped"):
        machine.write(f"etc/init.d/{name}", "#!/bin/sh\nexit 3\n")
    machine.write("run/openrc/started/crashed", "")
    machine.write("run/openrc/daemons/crashed/001", "exec=/usr/bin/crashed\n")
    run = machine.patch(
        "--restart-services --restart-also=crashed,stopped", f"starts_failed={str(is_downgrade).lower()}"
    )
    assert run.calls == ["--nodeps stop crashed", "--nodeps restart crashed"] * is_downgrade


@pytest.mark.parametrize(("partly", "by_restarts"), [("not back", True), ("no mirror; not back", False)])
def test_partial_run_blames_restarts_only_if_nothing_else_failed(
    machine: ServiceSystem, partly: str, by_restarts: bool
) -> None:
    assert machine.shell(f"not_back='not back' partly='{partly}'; note_partial").notes.ended_by_restarts is by_restarts


UNSAFE_BOOT = "report_next_boot() { caution next_boot loader '' 'The boot loader is missing.'; }"
OLD_LOADER = "report_next_boot() { caution kernel_pinned 6.1 '' 'A kernel is pinned.'; }"


@pytest.mark.parametrize(
    ("rule", "is_required", "before", "is_certain"),
    [
        ("if-required", True, "", True),
        ("if-required", True, OLD_LOADER, True),
        ("always", False, "", True),
        ("if-required", False, "", False),
        ("if-required", False, 'rm "$root/proc/1/maps"', False),
        ("never", True, "", False),
        ("", True, "", False),
        ("always", True, "partly='a repository failed'", False),
        ("always", True, UNSAFE_BOOT, False),
    ],
)
def test_services_are_not_restarted_before_a_certain_reboot(
    machine: ServiceSystem, rule: str, is_required: bool, before: str, is_certain: bool
) -> None:
    machine.unit("web")
    machine.unit("docker")
    machine.unit("named", is_stale=False)
    if is_required:
        machine.process("systemd", pid=1)
    options = "--restart-services --restart-also=named.service --inventory=none"
    run = machine.patch(f"{options} --reboot={rule}" if rule else options, before)
    assert run.calls == ([] if is_certain else ["try-restart named.service", "try-restart web.service"])
    assert run.left["docker.service"] == "protected"
    assert bool(run.notes.reboot_required) is is_required
    # These packages keep the CVEs open until the reboot.
    waiting = [(one.name, one.packages) for one in run.notes.stale if one.why == "reboot"]
    assert waiting == [("web.service", ["libssl3"])] * is_certain


def test_unknown_reboot_rule_is_rejected(machine: ServiceSystem) -> None:
    assert machine.shell("(options --reboot=soon) >/dev/null 2>&1; echo $?").lines == ["2"]
