# shellcheck shell=sh disable=SC2034,SC2154
# Check the way from the firmware to the file systems: the EFI loader, the root disk and /etc/fstab. A part of next_boot.sh,
# with its limits. A form that is not understood here is no problem, since a refusal keeps a machine on its old kernel.

# ---- Devices ---------------------------------------------------------------------------------------------------------

# Whether a device is known not to exist.
is_missing_device() { # as in root= or fstab
    case $1 in
        *[!A-Za-z0-9_=:/.+-]* | /dev/nfs | /dev/cifs | /dev/root | /dev/ram* | /dev/gpt-auto* | ZFS=AUTO | zfs:AUTO) return 1 ;;
        ZFS=?* | zfs:?*) timeout 10 zfs list "${1#????}" 2>&1 | grep -q 'does not exist' ;;
        *=*/*) return 1 ;;
        UUID=* | LABEL=* | PARTUUID=* | PARTLABEL=*)
            [ ! -e "$root/dev/disk/by-$(echo "${1%%=*}" | tr '[:upper:]' '[:lower:]')/${1#*=}" ] || return 1
            # A link may be stale, and without udev there is none. The blkid of BusyBox knows no partition's tags.
            tags=$([ ! -d "$root/sys/class/block" ] || timeout 10 blkid 2>/dev/null)
            ! echo "$tags" | grep -q -i -F " ${1%%=*}=\"${1#*=}\"" || return 1
            [ -d "$root/dev/disk/by-uuid" ] || echo "$tags" | grep -q " ${1%%=*}=" ;;
        /dev/*) # a boot opens encrypted devices, and activates logical volumes
            [ ! -e "$root$1" ] && ! grep -q -s "^${1##*/}[[:space:]]" "$root/etc/crypttab" && ! timeout 10 lvs "$1" >/dev/null 2>&1 ;;
        *) return 1 ;;
    esac
}
check_root_option() { # the last root= of an entry or "-", name of the loader, command that writes the entries
    case " - $(cat "$root/proc/cmdline" 2>/dev/null) " in *" $1 "*) return 0 ;; esac
    [ "$1" = root= ] || is_missing_device "${1#root=}" || return 0
    boot_problem root "$2 would start the kernel with $1, which names no device. Correct the kernel's command line, and run '$3'."
}
# systemd stops in its emergency shell without a local file system, but goes on without swap or a network's. OpenRC goes on.
check_fstab() {
    [ ! -d "$root/run/openrc" ] || return 0
    awk '{ gsub(/["\r]/, "") } $1 !~ /^#/ && $2 ~ /^\/./ && $3 !~ /^(swap|ignore|ocfs2|gfs2?|fuse\..*)$/ &&
        ("," $4 ",") !~ /,(noauto|nofail|_netdev|r?bind|(x-|comment=)systemd\.automount|x-systemd\.(wanted|required)-by=[^,]*),/ { print $1, $2 }' \
        "$root/etc/fstab" 2>/dev/null | while read -r device place; do
        is_missing_device "$device" </dev/null || continue
        boot_problem fstab "/etc/fstab names $device for $place, which does not exist, so the boot would stop. Correct that line, or add the option nofail."
    done
}
# Print the encrypted devices that only a person opens at boot. A key file, a TPM, Clevis and a script need nobody.
prompting_devices() {
    awk '{ sub(/#.*/, ""); gsub(/\r/, ""); options = "," $4 }
        NF && options !~ /,(noauto|tpm2-device=|keyscript=)/ && $3 ~ /^(none|-)?$/ || options ~ /decrypt_keyctl/ && options !~ /,noauto/ { print $1 }' \
        "$root/etc/crypttab" 2>/dev/null | while read -r name; do
        [ -e "$root/etc/cryptsetup-keys.d/$name.key" ] || [ -e "$root/usr/bin/clevis" ] || echo "$name"
    done
    # Arch Linux and Alpine name their root device to the kernel instead.
    grep -q -s cryptkey "$root/proc/cmdline" || sed -n 's/.*crypt\(device\|root\)=\([^ ]*\).*/\2/p' "$root/proc/cmdline" 2>/dev/null
    dataset=$(awk '$2 == "/" && $3 == "zfs" { print $1 }' "$root/proc/mounts" 2>/dev/null)
    [ -z "$dataset" ] || dataset=$(timeout 10 zfs get -H -o value encryptionroot "$dataset" 2>/dev/null)
    [ "${dataset:--}" = - ] || [ "$(timeout 10 zfs get -H -o value keylocation "$dataset" 2>/dev/null)" != prompt ] || echo "$dataset"
}
# This is no defect of the machine, so it counts only when a reboot is due.
check_passphrase() {
    for name in $(prompting_devices | head -n 1); do
        boot_problem passphrase "The boot would wait for the passphrase of $name. Reboot at the console, or add the line 'passphrase' to /etc/nanny-ops/next-boot-ignore if the disk is opened automatically."
    done
}
# ZFS does not import a pool for writing unless it knows each active feature. A module has their names as text.
check_pool_features() { # version
    [ "$1" != "$running" ] && has_module "$next_modules" zfs '\./' || return 0
    features=$(timeout 10 zpool get -H -o property,value all 2>/dev/null | awk '$2 == "active" && sub(/^feature@/, ":", $1) { print $1 }')
    [ -n "$features" ] || return 0
    known=$(zfs_features "$1" "$next_modules")
    # If no name is found, the module cannot be read.
    [ -n "$known" ] || return 0
    for name in $(zfs_features "$running" "$running_modules" | grep -v -x -F "$known" | head -n 1); do
        boot_problem zfs "The kernel $1 cannot import a ZFS pool, since it lacks the active feature ${name#:}. Use a newer kernel."
    done
}
zfs_features() { # version, its modules: those of "features" that it knows
    echo "$2" | awk '$1 ~ /^z(fs|common)$/ { print $2 }' | while read -r file; do
        case $file in *.xz) xz -dc ;; *.zst) zstd -dc ;; *.gz) gzip -dc ;; *) cat ;; esac 2>/dev/null <"$root/lib/modules/$1/$file"
    done | tr '\000' '\n' | grep -a -o -F "$features" | sort -u
}

# Print the modules that drive a block device, its controller, and the devices below it.
disk_modules() ( # name, such as dm-1
    cd -P "$root/sys/class/block/$1" 2>/dev/null || exit 0
    [ ! -e partition ] || cd ..
    [ ! -d dm ] || echo dm_mod
    ! grep -q -s '^CRYPT-\(LUKS\|PLAIN\)' dm/uuid || echo dm_crypt
    sed 's/^raid[456]$/raid456/' md/level 2>/dev/null
    for lower in slaves/*; do [ ! -e "$lower" ] || disk_modules "${lower##*/}"; done
    # With several paths to an NVMe disk, its controller is no folder above it.
    for controller in device/nvme*/device/driver/module; do [ ! -L "$controller" ] || basename "$(readlink "$controller")"; done
    while [ "$PWD" != / ]; do
        [ ! -L driver/module ] || basename "$(readlink driver/module)"
        cd .. || break
    done
)
root_modules() {
    # shellcheck disable=SC2046 # the kernel escapes blanks
    set -- $(awk '$2 == "/" { found = $3 " " $1 } END { print found, "- -" }' "$root/proc/mounts" 2>/dev/null) - -
    case $1:$2 in
        # A pool is imported without its caches and spares.
        zfs:*) timeout 10 zpool list -v -H -P "${2%%/*}" 2>/dev/null | awk '$1 ~ /^(cache|spares?)$/ { exit } $1 ~ /^\/dev\// { print $1 }' ;;
        *:/dev/*) echo "$2" ;;
    esac | while read -r device; do disk_modules "$(basename "$(readlink -f "$root$device")")"; done | sort -u
}
# Print a driver of the root disk that an initramfs lacks. One that the next kernel has built in or under another name
# does not count, nor one without which this machine has booted.
lacking_disk_driver() { # files of the initramfs, the initramfs that has booted or nothing
    echo "$1" | grep -q 'lib/modules/' || return 0
    packed=$(echo "$1" | module_names)
    for name in $(root_modules); do
        has_module "$next_modules" "$name" '\./.*/\(scsi\|nvme\|ata\|block\|virtio\|md\|mmc\|usb\|message\|hv\|controller\|dkms\)/' || continue
        ! has_module "$packed" "$name" || continue
        if [ -n "$2" ] && has_module "$running_modules" "$name" '\./'; then
            has_module "$(list_initramfs "$2" | module_names)" "$name" || continue
        fi
        echo "$name" && return
    done
}

# ---- The EFI loader --------------------------------------------------------------------------------------------------

# Print the path of the program that the firmware has started. An entry without a path starts the default one.
started_efi_program() {
    set -- "$root/sys/firmware/efi/efivars/Boot" 8be4df61-93ca-11d2-aa0d-00e098032b8c
    number=$(od -An -tx1 "$1Current-$2" 2>/dev/null | awk 'NR == 1 { print toupper($6 $5) }')
    if [ -r "$1$number-$2" ]; then
        tr -d '\000' <"$1$number-$2" | tr '\134' / | tr -c 'A-Za-z0-9_./-' '\n' | grep -i -o 'EFI/.*\.efi' | head -n 1 | grep . || echo EFI/BOOT/BOOTX64.EFI
    elif is_started_by_systemd_boot; then
        echo EFI/systemd/systemd-bootx64.efi
    elif [ -d EFI/proxmox ]; then
        echo EFI/proxmox/grubx64.efi
    else
        echo "EFI/$(sed -n 's/^ID=//p' "$root/etc/os-release" 2>/dev/null | tr -d '"')/grubx64.efi"
    fi
}
# Print the loaders in use in the ESP that is the current folder. Those of other systems and of earlier times do not count.
efi_loaders() {
    [ -d "$root/sys/firmware/efi" ] || return 0
    set -- "$(started_efi_program)"
    [ -f "$1" ] || return 0
    echo "$1"
    # shim starts the GRUB beside it. In the default folder it may go on to another folder instead.
    is_started_by_grub || return 0
    case $1 in
        */shimx64.efi) echo "${1%/*}/grubx64.efi" ;;
        *.EFI | */shim.efi) ! grep -q MokListRT "$1" || find "${1%/*}" -maxdepth 1 -iname 'grub*.efi' | sort | head -n 1 ;;
    esac
}
# Whether a file has the headers of a PE program, and is long enough for its sections.
is_efi_program() { # file
    od -An -v -tu1 -N4096 "$1" 2>/dev/null | awk -v size="$(size_of "$1")" '
        function short(at) { return byte[at] + 256 * byte[at + 1] }
        function long(at) { return short(at) + 65536 * short(at + 2) }
        { for (i = 1; i <= NF; i++) byte[count++] = $i }
        END {
            header = long(60); table = header + 24 + short(header + 20)
            if (short(0) != 23117 || long(header) != 17744 || table + 40 > size) exit 1
            for (i = 0; i < short(header + 6); i++) if (long(table + 40 * i + 16) + long(table + 40 * i + 20) > size) exit 1
        }'
}
loader_remedy() {
    if uses_boot_tool; then echo "Run 'proxmox-boot-tool reinit'."; else echo 'Install the boot loader again.'; fi
}
check_efi_loaders() { # name of the ESP
    for program in $(efi_loaders); do
        is_efi_program "$program" || boot_problem loader "$program in the ESP $1 is missing or damaged. $(loader_remedy)"
    done
}
# Run a command in the ESP of a machine without proxmox-boot-tool; it gets the path.
in_mounted_esp() { # command
    for place in /boot/efi /efi /boot; do
        if [ -d "$root$place/EFI" ]; then (cd "$root$place" && "$1" "$place"); return; fi
    done
}
