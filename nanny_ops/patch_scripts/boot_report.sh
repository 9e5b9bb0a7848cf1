# shellcheck shell=sh disable=SC2034,SC2154
# What a patch reports about kernels: replaced modules, what the next boot would lack, and the old ones that pile up.
# It needs next_boot.sh, boot_loader.sh, boot_devices.sh, boot_network.sh and room.sh.

# Whether a file is the build of a module that is loaded, as after 'modprobe -r' and 'modprobe', or after a chmod. The
# kernel shows the note with the build ID as it is in the file. False if the note or the file cannot be read.
is_loaded_build() { # name, file
    tr -d '\000\n' 2>/dev/null >"$work/build-id" <"$root/sys/module/$1/notes/.note.gnu.build-id"
    [ -s "$work/build-id" ] || return 1
    case $2 in *.xz) xz -dc ;; *.zst) zstd -dc ;; *.gz) gzip -dc ;; *) cat ;; esac <"$2" 2>/dev/null |
        tr -d '\000\n' 2>/dev/null | grep -q -F -f "$work/build-id"
}
# Print a reason for a reboot if the file of a loaded module was replaced since the boot. DKMS and some kernel packages do
# that without asking for a reboot. The time of the inode counts, because a packaged file keeps the time of its build.
replaced_modules() (
    booted=$(sed -n 's/^btime //p' "$root/proc/stat" 2>/dev/null)
    [ -n "$booted" ] && [ -r "$root/proc/modules" ] || exit 0
    find "$root/lib/modules/$(uname -r)/" -name '*.ko*' 2>/dev/null | module_names |
        awk 'FILENAME == ARGV[1] { loaded[$1] = 1; next } $1 in loaded { sub(/^[^ ]* /, ""); print }' "$root/proc/modules" - |
        tr '\n' '\000' | xargs -0 -r stat -L -c '%Z %n' 2>/dev/null |
        # No reboot would help against a time in the future.
        awk -v booted="$booted" -v now="$(date +%s)" '$1 > booted + 0 && $1 <= now + 0 { sub(/^[^ ]* /, ""); print }' |
        module_names | sort >"$work/new-modules"
    replaced='' count=0
    while read -r module file; do
        case "$replaced," in *" $module,"*) continue ;; esac
        ! is_loaded_build "$module" "$file" || continue
        count=$((count + 1))
        [ "$count" -le 5 ] || { replaced="$replaced and others" && break; }
        replaced="$replaced${replaced:+,} $module"
    done <"$work/new-modules"
    [ -z "$replaced" ] || echo "loaded kernel modules were replaced:$replaced"
)

# Print the newest kernel that a plan installs: its version for apt, and else the version of its package.
planned_kernel() { # plan
    awk -F '\t' '$3 == "" { next }
        $2 == "" && sub(/^(linux-image(-unsigned)?|proxmox-kernel|pve-kernel)-/, "", $1) && $1 ~ /^[0-9]+\.[0-9]+\.[0-9]/ && $1 !~ /-dbg/ {
            sub(/(-(un)?signed)?(:.*)?$/, "", $1); print $1
        }
        self != "apt.sh" && $1 ~ /^(kernel(-core|-default|-uek)?|linux(-lts|-zen|-hardened|-virt)?)(\.[a-z0-9_]+)?$/ { print $3 }
    ' self="$self" "$1" | sort_kernels | tail -n 1
}
brings_headers() { # plan, kernel
    [ -d "$root/lib/modules/$2/build/include" ] || awk -F '\t' -v kernel="$2" '$3 == "" { next } { sub(/:.*/, "", $1) }
        $1 == "linux-headers-" kernel || $1 == "proxmox-headers-" kernel || $1 == "pve-headers-" kernel { found = 1 }
        $1 ~ /^(kernel.*-devel|linux(-lts|-zen|-hardened)?-headers|linux-(lts|virt)-dev)(\.[a-z0-9_]+)?$/ { found = 1 }
        END { exit !found }' "$1"
}
# proxmox-boot-tool copies a new kernel before it removes an old one.
check_esp_room() { # UUID
    advice=$(room_advice . "The ESP $1")
    [ -z "$advice" ] || boot_problem loader "The new kernel will not fit.$advice"
}
# Whether the ESPs have got nothing new since this node has started from one. The daily check then does not mount them.
has_unchanged_esps() {
    uses_boot_tool && [ "$next" = "$running" ] && [ -z "$(pinned_kernels)" ] && ! is_newer_than_boot "$(initramfs_of "$running")"
}
# Print a field of the record of a pin that nanny-ops has set (KernelPin in protocol/kernel_trial.py).
pin_field() { # name
    sed -n 's/.*"'"$1"'": *"\{0,1\}\([^",}]*\).*/\1/p' "$root/etc/kernel/nanny-ops-pin.json" 2>/dev/null
}
# Whether the only pin is that of nanny-ops. This must agree with own() in machine/kernel_trial/pin.py: a pin that was
# written long after the record is the administrator's, even if it names the same kernel.
is_own_pin() {
    set -- "$(pinned_kernels)" "$root/etc/kernel"
    [ -n "$1" ] && [ ! -s "$2/next-boot-pin" ] || return 1
    [ "$1" = "$(pin_field kernel)" ] || [ "$1" = "$(pin_field replaces)" ] || return 1
    [ $(($(stat -c %Y "$2/proxmox-boot-pin") - $(stat -c %Y "$2/nanny-ops-pin.json"))) -le 60 ]
}
# Whether a kernel gets a trial boot in spite of the pin. This must agree with KernelPin.allows_trial_of.
pin_allows_trial() { # version
    is_own_pin && [ "$(pin_field no_verdict)" != true ] || return 1
    case $(pin_field failed_trials) in '' | 0 | 1) ;; *) return 1 ;; esac
    [ "$(printf '%s\n' "$1" "$(pin_field instead_of)" | sort_kernels | tail -n 1)" != "$(pin_field instead_of)" ]
}
# Print what the next boot will lack after a plan, as far as that is known before.
foreseen_problems() { # plan
    coming=$(planned_kernel "$1")
    is_older=false
    if [ "$self" = apt.sh ] && [ "$(printf '%s\n' "$coming" "$next" | sort -V | tail -n 1)" != "$coming" ]; then is_older=true; fi
    if [ -z "$coming" ] || $is_older || { [ -n "$(pinned_kernels)" ] && ! pin_allows_trial "$coming"; }; then
        # These updates build the modules again, so only the check after the patch can tell.
        ! cut -f 1 "$1" | grep -q -E 'dkms|^(linux|proxmox|pve)-headers-|^kernel.*-devel' || return 0
        if has_unchanged_esps; then check_kernel "$next"; check_settings; else boot_problems; fi
        return
    fi
    # Under a pin of nanny-ops, either kernel may start.
    if [ -n "$(pinned_kernels)" ]; then boot_problems; else check_settings; fi
    short=$(lacks_room /boot "$(boot_needed 2 1)" 'a new kernel and its initramfs')
    [ -z "$short" ] || boot_problem initramfs "$short. Remove old kernels first."
    ! uses_boot_tool || in_each_esp check_esp_room
    brings_headers "$1" "$coming" && return
    if [ "$self" = apt.sh ]; then command=$(headers_command "$coming"); else command=$(headers_command "$next"); fi
    for package in $(used_dkms_packages); do
        boot_problem "$package" "The new kernel $coming will lack the DKMS module $package, since its headers do not come with it. Run '$command'."
    done
}
# A module that is not loaded prevents no reboot, but somebody may want it later.
report_unused_modules() {
    for package in $(dkms_packages); do
        set -- "$root/var/lib/dkms/$package/kernel-$next"-*
        if [ -e "$1" ] || ! is_unused "$package"; then continue; fi
        note warning text "The DKMS module $package is not in use, and is not built for the kernel $next. If you need it, run 'dkms autoinstall -k $next'."
    done
}
# A loader that was written before the installed one was built gets no updates. It still boots, so this only warns.
outdated_loader() { # name of the ESP
    program=$(efi_loaders | tail -n 1) packaged=$root/usr/lib/grub/x86_64-efi/kernel.img
    is_started_by_grub || packaged=$root/usr/lib/systemd/boot/efi/systemd-bootx64.efi
    case $program in */grub* | */systemd-boot*) ;; *.EFI) ! grep -q MokListRT "$program" || return 0 ;; *) return 0 ;; esac
    [ -f "$program" ] && [ -f "$packaged" ] || return 0
    # FAT keeps local times.
    [ $(($(stat -c %Y "$program") + 86400)) -lt "$(stat -c %Y "$packaged")" ] || return 0
    echo "outdated $program in the ESP $1 is older than the installed boot loader, so updates do not reach it. $(loader_remedy)"
}
report_outdated_loaders() {
    [ -d "$root/sys/firmware/efi" ] || return 0
    if uses_boot_tool; then in_each_esp outdated_loader; else in_mounted_esp outdated_loader; fi | sed -n 's/^outdated //p' | notes warning text
}
# Name a pin that keeps the newest installed kernel from starting.
report_pin() {
    pin=$(pinned_kernels | head -n 1) latest=$(latest_kernel)
    [ -n "$pin" ] && [ -n "$latest" ] && [ "$pin" != "$latest" ] || return 0
    pinned="$pin is pinned" ending="'$unpin_command' ends that"
    if is_own_pin; then
        pinned="nanny-ops has pinned $pin after a downgrade from $(pin_field instead_of)"
        [ "$(pin_field cause)" != trial ] || pinned="nanny-ops has pinned $pin after the trial boot of $(pin_field instead_of)"
        if pin_allows_trial "$latest"; then ending="a maintenance with --kernel-trial tries $latest once"; fi
    fi
    printf '%s\t\t%s\n' "$pin" "The kernel $latest is installed, but $pinned; $ending." | cautions kernel_pinned
}
# Print a warning for each problem; a dry run tells what they will be after its plan.
report_next_boot() ( # plan
    read_kernels || exit 0
    {
        if [ "${required:-}" = true ] || [ "${reboot_rule:-}" = always ] || [ -n "$(planned_kernel "$1")" ]; then check_passphrase; fi
        if $dry_run; then foreseen_problems "$1"; else boot_problems; fi
    } | unaccepted | sed "s/$tab/$tab$tab/" | cautions next_boot
    report_pin
    $dry_run || report_unused_modules
    $dry_run || report_outdated_loaders
)

# Print the kernels that must stay: the running one, the next, and those that are chosen in proxmox-boot-tool or the loader.
needed_kernels() (
    read_kernels || exit 0
    printf '%s\n' "$running" "$next"
    pinned_kernels
    cat "$root/etc/kernel/proxmox-boot-manual-kernels" 2>/dev/null
    echo
    if find_loader; then default_entry | cut -d ' ' -f 1; fi
)
# Name the kernels that are neither needed nor one of the newest two, once there are several: apt keeps them all.
report_old_kernels() {
    [ "$(installed_kernels | grep -c .)" -gt 3 ] || return 0
    needed_kernels | grep . >"$work/needed-kernels" || return 0
    installed_kernels | cut -d ' ' -f 1 | sed '$d' | sed '$d' | grep -v -x -F -f "$work/needed-kernels" >"$work/old-kernels"
    [ "$(grep -c . "$work/old-kernels")" -gt 1 ] || return 0
    old=$(awk 'NR <= 5 { printf "%s%s", (NR > 1 ? ", " : ""), $0 } END { if (NR > 5) printf " and %d more", NR - 5 }' "$work/old-kernels")
    caution old_kernels "$old" '' "Old kernels take up room: $old. A schedule with --autoremove removes those not installed by hand."
}
