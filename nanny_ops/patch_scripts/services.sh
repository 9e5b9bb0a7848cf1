# shellcheck shell=sh disable=SC2034,SC2154
# Find the services that still run replaced files, and restart those that may be restarted.
#
# nanny-ops: restart-services
# nanny-ops: restart-also
# nanny-ops: reboot
#
# A script provides package_files, which prints a package and one of its files on each line, separated by a tab; it may
# leave out the files that contain no line of $work/stems, and calls mark_code_unread if it fails. Its install_times
# prints each package with the time of its installation.

# Services whose restart would cut off a login, the network, a storage, a cluster, other workloads, or this very job.
protected='dbus* systemd-logind elogind user@* getty* *-getty* emergency rescue rc-local local cron-* apt-daily* unattended-upgrades
    dnf-automatic* packagekit gdm* kdm nodm sddm wdm xdm lightdm slim lxdm greetd xrdp* mythtv-backend
    network* NetworkManager* ModemManager wpa_supplicant* ifup* openvswitch* ovs* bluetooth* bird* quagga* frr* keepalived
    systemd-networkd dhcpcd* dhclient* connman iwd ppp* firewalld proxmox-firewall
    openvpn* tinc* *swan* ipsec wg-quick* tailscaled zerotier* netbird nebula* ocserv
    nfs-* tgt linstor* rclone* mergerfs* sshfs* virtiofsd* systemd-nspawn@* rke2* k0s* nomad
    docker* containerd podman* crio kubelet k3s* lxc* lxd* incus* libvirt* virt*d xendomains qemu-guest-agent qemu-ga
    iscsid open-iscsi multipathd zfs-fuse glusterd drbd* ceph* corosync* pacemaker sbd watchdog*
    pve-cluster pve-ha-* pve-guests pve-container* pve-lxc-syscalld qmeventd proxmox-backup* nanny-agent* nanny-ops*'
# These stop the machine or open a root shell, and rc, rcS and rcK run all init scripts whatever their argument is.
# With those above, they are all that a restart order refuses too (protocol/agents/restart.py).
protected="$protected rc rcS rcK killprocs mount-ro debug-shell pve-manager nanny-job*
    reboot soft-reboot poweroff halt kexec exit suspend* hibernate* hybrid-sleep systemd-*reboot systemd-poweroff
    systemd-halt systemd-kexec systemd-exit systemd-suspend* systemd-hibernate* systemd-hybrid-sleep"
# A restart of these would cut off a backup, and nothing tells whether one is in progress.
backups='bacula* bareos* urbackup* veeam* backuppc duplicati* amanda* burp* kopia* restic* borgmatic* rsync'
# These start their new code on a reload, which keeps consoles and tasks; Proxmox's packages do the same.
reloaded='pvedaemon pveproxy spiceproxy pvestatd pvescheduler pve-firewall'

# Whether a service, with or without ".service", matches one of some patterns.
service_among() { # name, patterns
    printf '%s\n' "$2" | awk -v name="$1" "$awk_matches"'BEGIN { bare = name; sub(/\.service$/, "", bare) }
        { for (i = 1; i <= NF; i++) if (matches(name, $i) || matches(bare, $i)) found = 1 } END { exit !found }'
}

read_process() { # pid; sets parent and session
    { read -r stat <"$root/proc/$1/stat"; } 2>/dev/null || return 1
    # shellcheck disable=SC2086 # the state and numbers
    set -- ${stat##*) }
    parent=$2 session=$4
}

control_group() { # pid
    sed -n 's/^0::\(..\)/\1/p; s/^[0-9]*:name=systemd://p' "$root/proc/$1/cgroup" 2>/dev/null | tail -n 1
}

# Whether a process is a script of cron, of a login, or of the service that runs this job. A restart of that service
# would not renew the script, and might cut it off.
is_hosted_script() { # pid, service, control group
    case ${2%.service} in
        cron | crond | cronie | [df]cron | anacron | atd | ssh | sshd | ssh@* | sshd@* | dropbear) ;;
        "$2") return 1 ;; # without systemd, services may share a control group
        *) [ "$3" = "$own_group" ] || return 1 ;;
    esac
    # BusyBox is also the daemon of cron.
    grep -q -x "$1" "$work/interpreter-pids" && ! grep -q -x crond "$root/proc/$1/comm"
}

# Print pid, name and kind (unit, init, vm or process) of each process on stdin, except those of this job.
name_processes() {
    own_space=$(readlink "$root/proc/self/ns/pid") own_group=$(control_group $$) own_session=0 above='' pid=$$
    if read_process $$; then own_session=$session; fi
    while [ "$pid" -gt 1 ] && read_process "$pid"; do above="$above $pid " pid=$parent; done
    while read -r pid; do
        # A host sees the processes of its containers too; their files are not its own.
        [ "$(readlink "$root/proc/$pid/ns/pid" 2>/dev/null)" = "$own_space" ] || continue
        if [ "$own_session" != 0 ] && read_process "$pid" && [ "$session" = "$own_session" ]; then continue; fi
        group=$(control_group "$pid")
        case $pid:$group/ in
            1:*) name=init kind=init ;;
            */nanny-job*) continue ;;
            */qemu.slice/*.scope/*) name=${group%%.scope*} name=qemu:${name##*/} kind=vm ;;
            */user@*.service/*) name=${group%%.service*} name=${name##*/}.service kind=unit ;;
            *.service/*) name=${group%.service*} name=${name##*/}.service kind=unit ;;
            *)
                name=$(sed -n "s/^process $pid //p" "$work/script-services") kind=process
                if [ ! -f "$root/etc/init.d/$name" ]; then
                    case $above in *" $pid "*) continue ;; esac
                    name=$(tr '\t' ' ' 2>/dev/null <"$root/proc/$pid/comm")
                fi ;;
        esac
        if is_hosted_script "$pid" "$name" "$group"; then
            case $above in *" $pid "*) continue ;; esac
            name=$(tr '\t' ' ' 2>/dev/null <"$root/proc/$pid/comm") kind=process
        fi
        [ -z "$name" ] || printf '%s\t%s\t%s\n' "$pid" "$name" "$kind"
    done
}

# Print the interpreters of this system for loaded_code. The daemons of Proxmox VE are left out: they start their new code
# within the old process, so their age tells nothing, and their packages reload them.
interpreters_to_read() {
    name_processes <"$work/interpreter-pids" | awk -F '\t' -v OFS='\t' '
        FILENAME == ARGV[1] { if (split($0, field, " ") > 10) command[field[4]] = field[10] " " field[11]; next }
        $2 !~ /^(pve|spiceproxy|pmg)/ { print $1, $1, command[$1] }' "$work/script-services" -
}

# The mark is a file, since a pipeline loses exit codes and variables.
mark_code_unread() { : >"$work/code-unread"; }

# Print pid and file for the code of interpreters whose file and package are both newer than the process. The file alone
# would also count a chmod, and the admin's own work. $work/code-unread says that the answer is incomplete.
replaced_code() {
    rm -f "$work/code-unread"
    interpreters_to_read >"$work/interpreters"
    [ -s "$work/interpreters" ] || return 0
    install_times >"$work/install-times"
    updated=$(cut -f 2 "$work/install-times" | sort -n | tail -n 1)
    if ! loaded_code 120 "${updated:-0}" <"$work/interpreters" >"$work/newer" || [ -z "$updated" ]; then mark_code_unread; fi
    [ -s "$work/newer" ] || return 0
    cut -f 1,3,4 "$work/newer" | while IFS="$tab" read -r pid file started; do
        if [ -L "$file" ]; then file=$(readlink -f "$file"); elif cd -P "${file%/*}/"; then file=$PWD/${file##*/}; fi
        printf '%s\t%s\t%s\n' "$pid" "$file" "$started"
    done >"$work/newer-files"
    awk -F '\t' "$awk_stem"'{ print stem($2) }' "$work/newer-files" | sort -u >"$work/stems"
    package_files | awk -F '\t' -v OFS='\t' "$awk_stem"'FILENAME == ARGV[1] { installed[$1] = $2 + 0; next }
        FILENAME != ARGV[3] { if (installed[$1] > time[stem($2)]) time[stem($2)] = installed[$1]; next }
        time[stem($2)] > $3 + 0 { print $1, $2 }' "$work/install-times" - "$work/newer-files"
}

# Write $work/mapped (pid, replaced file), $work/processes (pid, name, kind), and the names to $work/stale.
find_stale() {
    { [ -d "$root/run/systemd/system" ] || script_services; } >"$work/script-services"
    interpreters >"$work/interpreter-pids"
    {
        grep -H -E ' r-xp .* /(usr|bin|sbin|lib|lib64|opt)/.* \(deleted\)$' "$root"/proc/[0-9]*/maps 2>/dev/null |
            sed -n "s|^.*/proc/\([0-9]*\)/maps:[^/]*\(/.*\) (deleted)\$|\1$tab\2|p"
        replaced_code 2>/dev/null
    } | sort -u >"$work/mapped"
    cut -f 1 "$work/mapped" | uniq | name_processes >"$work/processes"
    cut -f 2 "$work/processes" | sort -u >"$work/stale"
}

unit_property() { # unit, property
    systemctl show -p "$2" -- "$1" 2>/dev/null </dev/null | sed 's/^[^=]*=//'
}

# Print the running services that systemd restarts together with a unit, since they require it or are part of it.
taken_along() { # unit
    along=" $1 " next=$1
    while [ -n "$next" ]; do
        # shellcheck disable=SC2086 # names of units hold no blanks
        users=$(systemctl show -p RequiredBy -p BoundBy -p ConsistsOf -- $next 2>/dev/null </dev/null | sed 's/^[^=]*=//')
        next=''
        for user in $users; do
            case $along in *" $user "*) continue ;; esac
            case $user in *.service) ;; *) continue ;; esac
            along="$along$user "
            [ "$(unit_property "$user" ActiveState)" = active ] || continue
            next="$next $user"
            printf '%s\n' "$user"
        done
    done
}
any_among() { # names, patterns
    for user in $1; do service_among "$user" "$2" && return; done
    return 1
}

# Print the patterns that needrestart is told to leave alone, as "rc PATTERN" for services and "exe PATTERN" for programs.
# Its configuration is Perl, which is not run: the usual forms of override_rc, blacklist_rc and blacklist are read.
needrestart_rules() {
    cat "$root/etc/needrestart/needrestart.conf" "$root"/etc/needrestart/conf.d/*.conf 2>/dev/null | awk '
        { sub(/(^|[ \t])#.*/, "") }
        match($0, /nrconf\{["\047]?[a-z_]+/) { key = substr($0, RSTART + 7, RLENGTH - 7); gsub(/["\047]/, "", key); $0 = substr($0, RSTART + RLENGTH + 1) }
        key ~ /^(override_rc|blacklist_rc|blacklist)$/ {
            while (match($0, /qr?[(\/{!|]|["\047]/)) {
                opens = substr($0, RSTART + RLENGTH - 1, 1); $0 = substr($0, RSTART + RLENGTH)
                closes = opens == "(" ? ")" : opens == "{" ? "}" : opens
                for (i = depth = 1; i <= length($0); i++) {
                    letter = substr($0, i, 1)
                    if (letter == "\\") i++
                    else if (letter == closes && !--depth) break
                    else if (letter == opens) depth++
                }
                pattern = substr($0, 1, i - 1); $0 = substr($0, i + 1)
                gsub(/\\d/, "[0-9]", pattern); gsub(/\(\?:/, "(", pattern); gsub(/\\@/, "@", pattern); gsub(/\\-/, "-", pattern)
                if (pattern != "") left[(key == "blacklist" ? "exe " : "rc ") pattern] = key != "override_rc" || $0 !~ /^[a-z} \t]*=>?[ \t]*1/
            }
        }
        END { for (rule in left) if (left[rule]) print rule }'
}
needrestart_leaves() { # names
    [ -s "$work/needrestart" ] || return 1
    for user in $1; do
        program=$(awk -F '\t' -v name="$user" '$2 == name { print $1; exit }' "$work/processes")
        [ -n "$program" ] || program=$(unit_property "$user" MainPID) # it is not stale itself
        program=$(readlink "$root/proc/${program:-0}/exe" 2>/dev/null | sed 's/ (deleted)$//')
        while read -r subject pattern; do
            if [ "$subject" = rc ]; then subject=$user; else subject=$program; fi
            printf '%s\n' "$subject" | grep -q -E -e "$pattern" 2>/dev/null && return
        done <"$work/needrestart"
    done
    return 1
}

# Whether a timer or a path has started a unit, which is then meant to run to its end.
is_job() { # unit
    case $(unit_property "$1" TriggeredBy) in *.timer* | *.path*) ;; *) return 1 ;; esac
    [ "$(unit_property "$1" UnitFileState)" != enabled ]
}

# Whether a downgrade is to bring back a service without systemd, whose status fails like that of a stopped one.
is_to_revive() { # name
    ${starts_failed:-false} && [ -x "$root/etc/init.d/$1" ] || return 1
    # sysvinit keeps no state, so only the caller knows that the service has failed.
    [ -e "$root/run/openrc/softlevel" ] || case $restart_also, in *",$1,"*) return 0 ;; esac
    awk -v name="$1" '$1 == "service" && $2 == name && $3 ~ /^(crashed|failed|respawning)$/ { found = 1 }
        END { exit !found }' "$work/script-services"
}

# Print why a service is not restarted, or nothing.
why_not_restarted() { # name, kind
    if service_among "$1" "$restart_except"; then
        echo excepted
    elif [ "$2" = vm ] || [ "$2" = init ] || service_among "$1" "$protected"; then
        echo protected
    elif service_among "$1" "$backups"; then
        echo job
    elif needrestart_leaves "$1"; then
        echo needrestart
    elif [ -d "$root/run/systemd/system" ]; then
        if [ "$2" != unit ] || [ "$(unit_property "$1" Transient)" = yes ]; then
            echo no_service
        elif [ "$(unit_property "$1" Type)" = oneshot ] || [ "$(unit_property "$1" RefuseManualStop)" = yes ]; then
            echo protected
        elif is_job "$1"; then
            echo job
        elif users=$(taken_along "$1") && any_among "$users" "$restart_except"; then
            echo excepted
        elif any_among "$users" "$protected"; then
            echo protected
        elif any_among "$users" "$backups"; then
            echo job
        elif needrestart_leaves "$users"; then
            echo needrestart
        fi
    else
        case $1 in
            */*) echo no_service ;;
            *) timeout 30 "$root/etc/init.d/$1" status >/dev/null 2>&1 </dev/null || is_to_revive "$1" || echo no_service ;;
        esac
    fi
}

# The output goes to a file, since a daemon may keep a pipe open; its own session keeps it alive if this job is ended.
restart_service() { # name
    if [ -e "$root/run/openrc/softlevel" ]; then # it would take along all that need the service, also the protected ones
        # OpenRC starts a crashed service whose stop fails only after it has forgotten its state.
        if is_to_revive "$1"; then timeout 60 rc-service --nodeps "$1" stop || rc-service "$1" zap; fi >/dev/null 2>&1 </dev/null
        set -- setsid rc-service --nodeps "$1" restart
    elif [ ! -d "$root/run/systemd/system" ]; then
        set -- setsid "$root/etc/init.d/$1" restart
    elif service_among "$1" "$reloaded"; then
        set -- systemctl try-reload-or-restart -- "$1"
    elif ${starts_failed:-false} && [ "$(unit_property "$1" ActiveState)" != inactive ]; then
        systemctl reset-failed -- "$1" </dev/null # its failures, or the steps of a search, may have used up its start limit
        set -- systemctl restart -- "$1"
    elif [ "$(unit_property "$1" ActiveState)" = failed ]; then # it ran a moment ago, until what it needs was restarted
        set -- systemctl restart -- "$1"
    else
        set -- systemctl try-restart -- "$1"
    fi
    (cd / && timeout 300 "$@") >"$work/restart" 2>&1 </dev/null
    restart_code=$?
    cat "$work/restart"
    return "$restart_code"
}
stays_up() { # name
    if [ -d "$root/run/systemd/system" ]; then
        case $(unit_property "$1" ActiveState) in active | reloading | inactive) ;; *) return 1 ;; esac # some end when idle
    else
        timeout 30 "$root/etc/init.d/$1" status >/dev/null 2>&1 </dev/null
    fi
}

# Print the lines of stdin, which begin with a name, so that each service follows those that a boot starts before it.
in_start_order() {
    awk -F "'" '/_service=/ { printf "\n\nId=%s\nAfter=", $2 } /_(ineed|iwant|iuse|iafter|providedby)_/ { printf " %s", $2 }' \
        "$root/run/openrc/deptree" >"$work/order" 2>/dev/null
    [ ! -d "$root/run/systemd/system" ] || systemctl show -p Id,After '*.service' '*.target' >"$work/order" 2>/dev/null </dev/null
    awk -F '\t' 'function visit(name,    earlier, count, i) {
            if (visited[name]++) return
            count = split(after[name], earlier, " ")
            for (i = 1; i <= count; i++) visit(earlier[i])
            if (name in line) printf "%s", line[name]
        }
        FILENAME != ARGV[1] { names[++lines] = $1; line[$1] = line[$1] $0 "\n"; next }
        /^Id=/ { id = substr($0, 4) } /^After=/ { list = substr($0, 7) }
        { if ($0 == "") id = list = ""; else if (id != "") after[id] = list }
        END { for (n = 1; n <= lines; n++) visit(names[n]) }' "$work/order" -
}

# Print name and kind of the services of --restart-also that run and are not stale anyway.
named_services() {
    # A dry run reports only on stale services, and asking for the state of another may run its init script.
    ! $dry_run || return 0
    printf '%s\n' "$restart_also" | tr ',' '\n' | grep -x '[A-Za-z0-9_][A-Za-z0-9_.@\\-]*' | while read -r name; do
        # The restart of these would take along what is no service, such as all virtual machines of a node.
        case $name in *.slice | *.scope | *.target | *.mount | *.automount | *.swap | *.device | *.socket | *.timer | *.path) continue ;; esac
        ! grep -q -x -F -e "$name" "$work/stale" || continue
        [ ! -d "$root/run/systemd/system" ] || case $(unit_property "$name" ActiveState):${starts_failed:-false} in
            active:*) ;;
            failed:true | activating:true) ;; # a downgrade is meant to bring it back
            *) continue ;;
        esac
        printf '%s\tunit\n' "$name"
    done
}

# Whether the caller will reboot the target after this run, by the rule in --reboot. The caller does not reboot after a
# partial run, or if the next boot would fail. "required" and $work/boot-notes must be set.
is_reboot_certain() {
    [ -z "$partly" ] && ! grep -q -F '"code":"next_boot"' "$work/boot-notes" || return 1
    case $reboot_rule:$required in always:* | if-required:true) ;; *) return 1 ;; esac
}

# Restart the stale services one after the other; a dry run only decides. $work/not-restarted gets name and reason.
restart_stale() { # true if a reboot follows, which restarts all services anyway
    : >"$work/tried"
    { cut -f 2,3 "$work/processes" && named_services; } | sort -u >"$work/wanted"
    [ -s "$work/wanted" ] || return 0
    needrestart_rules >"$work/needrestart"
    in_start_order <"$work/wanted" >"$work/candidates"
    while IFS="$tab" read -r name kind; do
        why=$(why_not_restarted "$name" "$kind")
        if [ -z "$why" ] && $1; then why=reboot; fi
        if [ -z "$why" ] && ! $dry_run; then
            if grep -q -x -F -e "$name" "$work/stale"; then
                echo "Restarting $name, which uses files that were replaced."
            else
                echo "Restarting $name to see whether it starts with these updates."
            fi
            if restart_service "$name"; then echo "$name" >>"$work/tried"; else why=failed; fi
        fi
        [ -z "$why" ] || printf '%s\t%s\n' "$name" "$why" >>"$work/not-restarted"
    done <"$work/candidates"
    [ -s "$work/tried" ] || return 0
    sleep 2 # a service that cannot work with the new files mostly ends at once
    find_stale
    while read -r name; do
        if ! stays_up "$name"; then
            printf '%s\tfailed\n' "$name" >>"$work/not-restarted"
            continue
        fi
        note restarted name "$name"
        ! grep -q -x -F -e "$name" "$work/stale" || printf '%s\tstill_stale\n' "$name" >>"$work/not-restarted"
    done <"$work/tried"
}

# awk: what is the same in the path of a file and of its successor, also where /lib is a link to /usr/lib.
awk_stem='function stem(path) {
    sub(/(\.dpkg-[a-z]+|;[0-9a-f]+)$/, "", path); sub(/^\/usr\//, "/", path)
    if (match(path, /\.so\.[0-9]+\./)) path = substr(path, 1, RSTART + RLENGTH - 2)
    if (path ~ /^\/share\/java\//) sub(/(-[0-9][^\/]*)?\.jar$/, "", path)
    return path
}
'
# Print each stale service with the packages whose old files it uses, separated by blanks.
stale_packages() {
    awk -F '\t' -v OFS='\t' "$awk_stem"'FILENAME == ARGV[1] { name[$1] = $2; next } $1 in name { print name[$1], stem($2) }' \
        "$work/processes" "$work/mapped" | sort -u >"$work/used"
    cut -f 2 "$work/used" | sort -u >"$work/stems"
    package_files 2>/dev/null | awk -F '\t' -v OFS='\t' "$awk_stem"'FILENAME == ARGV[1] { users[$2] = users[$2] "\t" $1; next }
        (file = stem($2)) in users {
            count = split(substr(users[file], 2), user, "\t")
            for (i = 1; i <= count; i++) if (!seen[user[i], $1]++) owners[user[i]] = owners[user[i]] " " $1
        }
        END { for (name in owners) print name, substr(owners[name], 2) }' "$work/used" -
}

# These only wait for a login or for an update, so a fix of theirs is not worth a reboot.
waiting='getty* *-getty* unattended-upgrades packagekit'
# Whether only a reboot renews a service. The options of a patch do not count, since a scan must give the same answer.
# A job in progress is "activating". The QEMU of a VM is renewed by a migration, and process 1 has a rule of its own.
needs_reboot_for_fix() { # name, kind
    case $2 in vm | init) return 1 ;; esac
    ! service_among "$1" "$waiting" || return 1
    [ -d "$root/run/systemd/system" ] || { service_among "$1" "$protected"; return; }
    [ "$2:$(unit_property "$1" ActiveState)" = unit:active ] && [ "$(restart_except='' && why_not_restarted "$1" unit)" = protected ]
}

# Print a reason for a reboot for each protected service that runs code which a security update has replaced. stdin has
# the packages of such updates. A later run no longer knows those, so the processes are recorded until the next boot.
unfixed_services() {
    cat >"$work/fixes"
    unfixed=$root/run/nanny-ops-unfixed
    [ ! -f "$unfixed" ] || cat "$unfixed" >>"$work/fixes"
    [ -s "$work/fixes" ] && [ -s "$work/processes" ] || return 0
    cut -f 2,3 "$work/processes" | sort -u | while IFS="$tab" read -r name kind; do
        needs_reboot_for_fix "$name" "$kind" || continue
        awk -F '\t' -v name="$name" '$2 == name { print $1 }' "$work/processes" | while read -r pid; do
            printf '%s\t%s@%s\n' "$name" "$pid" "$(sed 's/.*) //' "$root/proc/$pid/stat" 2>/dev/null | cut -d ' ' -f 20)"
        done
    done >"$work/spared"
    [ -s "$work/spared" ] || return 0
    stale_packages | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { sub(/:[a-z0-9-]*$/, "", $1); fix[$1, $2] = 1; next }
        FILENAME == ARGV[2] { uses[$1] = $2; next }
        { for (i = split(uses[$1], used, " "); i > 0; i--) if (((used[i], "") in fix) || ((used[i], $2) in fix)) print used[i], $2, $1 }
    ' "$work/fixes" - "$work/spared" >"$work/unfixed"
    $dry_run || [ ! -s "$work/unfixed" ] || cp "$work/unfixed" "$unfixed"
    sort "$work/unfixed" | awk -F '\t' '!told[$3]++ { print $3 " runs without the security update of " $1 }'
}

# Print the packages whose update in this run is a security update. Alpine and Arch mark none, so each may be one.
installed_fixes() { # list of changes
    ! $dry_run && [ -z "${downgrades:-}" ] && [ -s "$1" ] || return 0
    awk -F '\t' -v manager="${manager:-}" "$awk_plain_name"'
        $5 == "true" || manager ~ /^(apk|pacman)$/ { print plain_name($1) }' "$1"
}

# Say that a run is partial, and whether only because of its restarts: the probe "services" may see those come back.
note_partial() {
    if [ "$partly" = "$not_back" ]; then note ended how partial by restarts; else note ended how partial; fi
}

# Restart services, and print the notes on services, the reboot and the next boot. Afterwards "not_back" has a sentence on
# the services that did not start again. The reboot is determined first, because a certain reboot replaces the restarts.
report_services() { # true if the upgrade went well enough for restarts; the function that notes the reboot and sets "required"
    : >"$work/not-restarted"
    : >"$work/owners"
    find_stale
    "$2" >"$work/boot-notes"
    report_next_boot "$work/plan" >>"$work/boot-notes"
    if $restart_services && $1; then
        if is_reboot_certain; then restart_stale true; else restart_stale false; fi
    fi
    if [ -n "$known_inventory" ] && [ -s "$work/stale" ]; then stale_packages >"$work/owners"; fi
    [ ! -e "$work/code-unread" ] || echo 'The modules or packages of some processes could not be read, so more services may need a restart.'
    awk -F '\t' '$2 == "failed" { print $1 }' "$work/not-restarted" >"$work/not-back"
    sort -u "$work/stale" "$work/not-back" | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { why[$1] = $2; next }
        FILENAME == ARGV[2] { owners[$1] = $2; next } { print $1, why[$1], owners[$1] }' "$work/not-restarted" "$work/owners" - |
        notes service name why packages
    not_back=$(tr '\n' ' ' <"$work/not-back" | sed 's/ $//; s/^./these services did not start again: &/')
    $dry_run || report_profile after "$1"
    cat "$work/boot-notes"
}
