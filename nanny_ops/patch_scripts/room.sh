# shellcheck shell=sh disable=SC2034,SC2154
# Check the disk space for the planned packages before anything is downloaded. dpkg and apk do not check it; rpm and pacman
# check the files of packages, but not what their scripts write, such as an initramfs in /boot. Shared by all scripts.
# $work/unpacked lists the installed size of packages (name, KiB); if it is missing, it is estimated from the download.

# Print for a plan: KiB to download, additional KiB after unpacking, new files, initramfs images to write (two with a new
# kernel, one if only their content changes), whether it has a kernel and a boot loader, and all KiB that it
# unpacks. Upgraded packages need no additional space, except the largest one, which exists twice for a moment.
room_needed() { # plan
    if [ -f "$work/unpacked" ]; then set -- "$work/unpacked" "$1"; else set -- /dev/null "$1"; fi
    awk -F '\t' 'FILENAME == ARGV[1] { unpacked[$1] = $2; next }
        $3 == "" { next }
        { size = $6 ~ /^[0-9]+$/ ? $6 / 1024 : 0; fetched += size; name = $1 }
        # Firmware of 600 MB is compressed there as well.
        { size = (name in unpacked) ? unpacked[name] : size * (name ~ /firmware/ ? 2 : 4); written += size }
        $2 == "" { added += size; files += name ~ /headers|kernel.*-devel/ ? 30000 : 200 }
        $2 != "" && size > largest { largest = size }
        name ~ /^(linux-image-[0-9]|proxmox-kernel-[0-9]|pve-kernel-[0-9]|kernel$|kernel-(core|default|uek|lt|ml)$|linux(-(lts|zen|hardened|virt|rt|edge))?$)/ { kernel = 1 }
        name ~ /^(initramfs-tools|dracut|mkinitcpio|mkinitfs|udev|systemd-udev|cryptsetup|lvm2|mdadm|zfs|plymouth|.*microcode|.*ucode)/ { disks = 1 }
        name ~ /^(shim|grub-efi|grub2-efi|systemd-boot)/ { loader = 1 }
        END { printf "%d %d %d %d %d %d %d\n", fetched, added + largest, files, kernel ? 2 : disks, kernel, loader, written }' "$@"
}

room_on() { # folder, df option: free, size and mount point of its file system
    df -P "$2" "$root$1" 2>/dev/null | awk 'END { if ($2 ~ /^[0-9]+$/ && $4 ~ /^-?[0-9]+$/) print $4, $2, $6 }'
}

# KiB below /var/cache that an apply would free first; a dry run sets it.
reclaimable=0
lacks_room() { # folder, KiB, for what
    # shellcheck disable=SC2046 # three words
    set -- "$@" $(room_on "$1" -k)
    [ $# -eq 6 ] || return 0
    if [ "$reclaimable" -gt 0 ] && [ "$6" = "$(room_on /var/cache -k | cut -d ' ' -f 3)" ]; then set -- "$1" "$2" "$3" $(($4 + reclaimable)) "$5" "$6"; fi
    if [ "$4" -lt "$2" ]; then echo "$6 has $(($4 / 1024)) MiB left, but $((($2 + 1023) / 1024)) MiB are required for $3"; fi
}

read_only() { # folder: its file system cannot be written, and no hook of a manager changes that
    # shellcheck disable=SC2046
    set -- $(room_on "$1" -k)
    [ $# -eq 3 ] || return 1
    grep -q -r -s -i remount "$root/etc/apt" "$root/etc/pacman.d/hooks" "$root/etc/dnf" && return 1
    awk -v place="$3" '$2 == place { options = "," $4 "," } END { exit options !~ /,ro,/ }' "$root/proc/self/mounts"
}

boot_needed() { # initramfs images, kernels: KiB, assuming each is as large as the largest present
    find "$root/boot" -maxdepth 1 -type f -exec ls -lL {} + 2>/dev/null | awk -v disks="$1" -v images="$2" '
        { name = $NF; sub(/.*\//, "", name) }
        name ~ /^(vmlinu|bzImage|Image)/ && $5 > image { image = $5 }
        name ~ /^(initr|initramfs)/ && name !~ /rescue|fallback/ && $5 > disk { disk = $5 }
        END { printf "%d\n", (images * image + disks * disk) / 1024 }'
}

# A thin pool or a snapshot keeps the blocks of replaced files, so all that is written counts, and 256 MiB for the other guests.
storage_reserve=262144
storage_lacks_room() { # KiB that are written
    case ${storage_free:-} in '' | *[!0-9]*) return 0 ;; esac
    set -- $(($1 + storage_reserve))
    if [ "$storage_free" -lt "$1" ]; then echo "the guest's storage has $((storage_free / 1024)) MiB left, but $((($1 + 1023) / 1024)) MiB are required"; fi
}

lacking() { # plan: one clause for each shortage
    # shellcheck disable=SC2046 # seven numbers
    set -- $(room_needed "$1")
    storage_lacks_room "$(($1 + $7))"
    lacks_room /var/cache "$1" 'the downloads'
    if [ "$(room_on /var/cache -k | cut -d ' ' -f 3)" = "$(room_on /usr -k | cut -d ' ' -f 3)" ]; then
        lacks_room /usr "$(($1 + $2))" 'the downloads and new files'
    else
        lacks_room /usr "$2" 'the new files'
    fi
    room_on /usr -i | while read -r left all mounted_on; do
        if [ "$all" -gt 0 ] && [ "$left" -lt "$3" ]; then echo "$mounted_on has $left inodes left, but about $3 are required for the new files"; fi
    done
    if in_container; then return; fi
    if [ "$4" -gt 0 ]; then
        lacks_room /boot "$(boot_needed "$4" "$5")" "$(if [ "$5" -eq 1 ]; then echo 'a new kernel and its initramfs'; else echo 'a new initramfs'; fi)"
        ! read_only /boot || echo "/boot is mounted read-only, but the upgrade writes a kernel or initramfs there"
    fi
    if [ "$6" -eq 1 ] && [ -d "$root/boot/efi" ]; then
        lacks_room /boot/efi 10240 'a new boot loader'
        ! read_only /boot/efi || echo "/boot/efi is mounted read-only, but the upgrade writes a boot loader there"
    fi
}

# Exit with 7 if there is not enough disk space for a plan; a dry run only reports it.
check_room() { # plan
    # The job leaves the free KiB of a tight storage there (machine/procedure/disk_space.py); they hold for one run.
    storage_free=$(cat "$root/run/nanny-ops-storage-free" 2>/dev/null) || storage_free=''
    if [ -n "$storage_free" ]; then rm -f "$root/run/nanny-ops-storage-free"; fi
    [ -s "$1" ] || return 0
    short=$(lacking "$1" | awk '{ printf "%s%s", (NR > 1 ? "; " : ""), $0 }')
    [ -n "$short" ] || return 0
    if $dry_run; then
        echo "Not enough disk space for this upgrade: $short."
        note warning text "Not enough disk space for this upgrade: $short."
        return 0
    fi
    note ended how disk_full
    fail 7 "not enough disk space for this upgrade: $short. Nothing was changed."
}
