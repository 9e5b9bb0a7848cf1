# shellcheck shell=sh disable=SC2034,SC2154
# Read which kernel the boot loader will start, and check that its entry is whole. A part of next_boot.sh, with its limits.

# ---- Entries ---------------------------------------------------------------------------------------------------------
# Each reader prints a line for an entry: 1 for the default or else 0, its root= or else "-", the path of the kernel, and
# those of the initramfs.

# awk: the last root= counts, as for the kernel. A variable of GRUB after it may hold another.
# shellcheck disable=SC2016
awk_root='function read_root(    i) {
    for (i = 2; i <= NF; i++) if ($i ~ /^root=/) option = $i; else if ($i ~ /^[$]/ && $i !~ /vt_handoff|tuned_params/) option = ""
}
function print_entry() { if (kernel != "") print is_default + 0, (option == "" ? "-" : option), kernel, files; kernel = files = option = "" }
'

grub_default() { # grub.cfg
    sed -n 's/^next_entry=//p' "${1%/*}/grubenv" 2>/dev/null | grep . && return
    set -- "$1" "$(sed -n '/next_entry/d; s/^[[:space:]]*set default="\{0,1\}\([^"]*\).*/\1/p' "$1" | tail -n 1)"
    case $2 in *saved_entry*) sed -n 's/^saved_entry=//p' "${1%/*}/grubenv" 2>/dev/null ;; *) echo "$2" ;; esac
}
grub_entries() { # grub.cfg
    awk -v chosen="$(grub_default "$1")" "$awk_root"'function is(word, number,    quoted, count) {
            for (count = split($0, quoted, /["\047]/); count > 1; count--) if (count % 2 == 0 && quoted[count] == word) return 1
            return word == number ""
        }
        BEGIN { levels = split(chosen, level, ">") }
        $1 == "submenu" { in_submenu = 1; is_chosen_submenu = is(level[1], outer++); inner = 0 }
        $1 == "menuentry" {
            if (in_submenu) is_default = is(level[2], inner++) && is_chosen_submenu && levels == 2
            else is_default = is(level[1], outer++) && levels == 1
            in_entry = 1; kernel = files = ""
        }
        $1 ~ /^linux(16|efi)?$/ { kernel = $2; read_root() }
        $1 ~ /^initrd(16|efi)?$/ { $1 = ""; files = $0 }
        $1 == "}" { if (!in_entry) in_submenu = 0; else print_entry(); in_entry = 0 }' "$1"
}
bls_entries() { # folder, pattern of the default
    printf '%s\n' "$1"/loader/entries/*.conf | sed 's/\.conf$//' | sort_kernels -r | while read -r entry; do
        [ -f "$entry.conf" ] || continue
        # shellcheck disable=SC2254 # a pattern
        case ${entry##*/} in ${2%.conf}) is_default=1 ;; *) is_default=0 ;; esac
        awk -v is_default="$is_default" "$awk_root"'{ sub(/\r/, "") } $1 == "linux" { kernel = $2 } $1 == "initrd" { $1 = ""; files = files $0 }
            $1 == "options" { read_root() } END { print_entry() }' "$entry.conf"
    done
}
efi_variable() { # name; the first four bytes are attributes
    tail -c +5 "$root/sys/firmware/efi/efivars/Loader$1-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f" 2>/dev/null | tr -d '\000'
}
# Set "chosen" to the default of systemd-boot, and "efi_name" to the EFI variable that has set it, if any. A variable
# overrides loader.conf if it names an entry. Those of a trial boot do not count, as in kernel_trial/systemd_boot.py.
read_default() { # folder
    for efi_name in OneShot Default; do
        chosen=$(efi_variable "Entry$efi_name")
        case $chosen in nanny-ops-*) continue ;; @saved) chosen=$(efi_variable EntryLastBooted) ;; esac
        if [ -n "$chosen" ] && bls_entries "$1" "$chosen" | grep ^1 >/dev/null; then return; fi
    done
    efi_name='' chosen=$(awk '$1 == "default" { print $2 }' "$1/loader/loader.conf" 2>/dev/null)
}
extlinux_entries() { # file
    awk "$awk_root"'function flush() { print_entry(); is_default = 0 }
        { word = tolower($1) } word == "label" { flush() } tolower($0) ~ /menu default/ { is_default = 1 }
        word == "linux" || word == "kernel" { kernel = $2 } word == "initrd" { files = $2; gsub(/,/, " ", files) }
        word == "append" { read_root() } END { flush() }' "$1"
}

# Set "file" to a file of an entry, whose path may begin with a subvolume or a dataset. False if there is none.
find_entry_file() { # folder of the loader's files, path
    for file in "$1/$2" "$1/${2##*/}" "$root/$2"; do
        [ ! -e "$file" ] || return 0
    done
    return 1
}
# Put the version of its kernel before each entry.
with_versions() { # folder
    while read -r is_default option path files; do
        name=$path
        if find_entry_file "$1" "$path" && [ -L "$file" ]; then name=$(readlink "$file"); fi
        case ${name##*/} in vmlinuz-*) name=${name##*vmlinuz-} ;; *) name=$(basename "${name%/*}") ;; esac
        echo "$name $is_default $option $path $files"
    done | awk -v known="$(echo "$boot_kernels" | tr '\n' ' ')" '
        BEGIN { count = split(known, word, " "); for (i = 1; i < count; i += 2) version[word[i + 1]] = word[i] }
        $1 in version { $1 = version[$1] } { print }'
}
has_entry() { # version
    echo "$entries" | cut -d ' ' -f 1 | grep -q -x -F -e "$1"
}
default_entry() {
    echo "$entries" | awk 'NR == 1 { first = $0 } $2 == 1 { first = $0; exit } END { print first }'
}

# Check "entries", and set "starts" to their kernel if it can be seen: the administrator may have chosen an older one.
check_entries() { # folder of the loader's files, name of the loader, command that writes them
    folder=$1 loader=$2 command=$3
    remedy="Run '$3'.$(room_advice "$1" 'Its partition')"
    if ! has_entry "$next"; then
        boot_problem loader "$loader has no entry for the kernel $next. $remedy"
        starts=$next
        return
    fi
    # shellcheck disable=SC2046 # paths hold no blanks
    set -- $(default_entry)
    starts=$1 option=$3
    shift 3
    # An update of TrueNAS is in another dataset, whose files cannot be seen from here.
    case $1 in *@/*) [ -d "$root/lib/modules/$starts" ] || { starts='' && return; } ;; esac
    check_root_option "$option" "$loader" "$command"
    if [ -n "$(pinned_kernels)" ] && [ "$starts" != "$next" ]; then
        [ -z "$efi_name" ] || remedy="Run \"bootctl set-$(echo "$efi_name" | tr DOS dos) ''\" to clear the EFI variable LoaderEntry$efi_name."
        boot_problem loader "$loader would start the kernel $starts, not the pinned $next. $remedy"
    fi
    if [ $# -eq 1 ] && echo "$entries" | awk -v running="$running" '$1 == running && NF > 4 { found = 1 } END { exit !found }'; then
        boot_problem loader "$loader would start the kernel $starts without an initramfs. $remedy"
    fi
    for path in "$@"; do
        case $path in *'$'*) continue ;; esac # a variable of GRUB, such as tuned_initrd
        original=$root/boot/${path##*/}
        if ! find_entry_file "$folder" "$path"; then
            case $folder:$path in
                "$root/boot":*/init* | "$root/boot":init*) bad_initramfs "$starts" 'is missing' ;;
                *) boot_problem loader "$loader would load ${path##*/}, which is missing. $remedy" ;;
            esac
        elif [ -e "$original" ] && [ "$(size_of "$file")" != "$(size_of "$original")" ]; then
            boot_problem loader "$loader has an outdated or truncated copy of ${path##*/}. $remedy"
        fi
    done
}

# Set "entries", "folder", "loader" and "command" from a file or folder of a boot loader.
read_loader() { # path
    folder=$root/boot efi_name=''
    case $1 in
        */grub.cfg)
            loader=GRUB
            command="grub-mkconfig -o ${1#"$root"}"
            if has_program grub2-mkconfig; then command="grub2-mkconfig -o ${1#"$root"}"; fi
            if has_program update-grub; then command=update-grub; fi
            entries=$(grub_entries "$1")
            if grep -q '^[[:space:]]*blscfg' "$1"; then
                command="kernel-install add $next /lib/modules/$next/vmlinuz"
                entries=$(bls_entries "$folder" "$(grub_default "$1")")
            fi ;;
        */extlinux.conf)
            loader=Extlinux command=update-extlinux
            entries=$(extlinux_entries "$1") ;;
        *)
            folder=${1%/loader/entries} loader='The boot loader' command="kernel-install add $next /boot/vmlinuz-$next"
            read_default "$folder"
            entries=$(bls_entries "$folder" "$chosen") ;;
    esac
    entries=$(echo "$entries" | grep . | with_versions "$folder")
}
# Read the loader that knows the next kernel, or else the one that has started this machine. Files of an earlier loader
# may be left over, and a unified kernel image has no entry at all. False if none is known to be in use.
find_loader() {
    in_use=''
    for place in "$root"/boot/grub*/grub.cfg "$root"/boot/efi/EFI/*/grub.cfg "$root/boot/extlinux.conf" "$root/boot/extlinux/extlinux.conf" \
        "$root/boot/loader/entries" "$root/efi/loader/entries" "$root/boot/efi/loader/entries"; do
        [ -e "$place" ] || continue
        case $place in */grub.cfg) ! is_started_by_systemd_boot || continue ;; esac
        read_loader "$place"
        has_entry "$next" && return
        if has_entry "$running" || is_emptied_menu "$place"; then in_use=${in_use:-$place}; fi
    done
    [ -z "$in_use" ] || { read_loader "$in_use" && return; }
    folder=$root/boot loader=GRUB command=update-grub entries=''
    [ -e "$root/boot/grub/grubenv" ] && [ ! -e "$root/boot/grub/grub.cfg" ] && is_emptied_menu /dev/null
}
# Whether GRUB has started this machine and has no entry now, as after a full disk. Appliances read theirs from elsewhere.
is_emptied_menu() { # grub.cfg
    [ "$loader" = GRUB ] && [ -z "$entries" ] && [ -n "$boot_kernels" ] && is_started_by_grub &&
        ! grep -v custom.cfg "$1" | grep -q -E '^[[:space:]]*(source|configfile) '
}
is_started_by_grub() {
    grep -q -s 'BOOT_IMAGE=' "$root/proc/cmdline"
}
is_started_by_systemd_boot() {
    efi_variable Info | grep -q -a systemd-boot
}
# A kernel that is installed while /boot is not mounted lands on the root file system, where no loader looks.
check_mounts() {
    set -- /boot
    if is_started_by_systemd_boot; then set -- /boot /efi /boot/efi; fi
    for place in "$@"; do
        grep -q -s -E "^[^#[:space:]]+[[:space:]]+$place/?[[:space:]]" "$root/etc/fstab" || continue
        grep -q -s " $place " "$root/proc/mounts" ||
            boot_problem loader "$place is not mounted, so the boot loader does not see the kernel $next. Mount it, and install the kernel again."
    done
}

# ---- proxmox-boot-tool -----------------------------------------------------------------------------------------------

# Print the UUIDs of the tool's ESPs. One whose disk is gone is skipped, as the tool does.
esp_uuids() {
    tr -d '\r' <"$root/etc/kernel/proxmox-boot-uuids" | while read -r uuid || [ -n "$uuid" ]; do
        if [ -n "$uuid" ] && [ -e "$root/dev/disk/by-uuid/$uuid" ]; then echo "$uuid"; fi
    done
}
# A list with only disks that are gone does not count where GRUB reads the kernels from /boot itself.
uses_boot_tool() {
    [ -s "$root/etc/kernel/proxmox-boot-uuids" ] || return 1
    [ -n "$(esp_uuids)" ] || ! grep -q -s 'BOOT_IMAGE=[^ ]*/boot/vmlinuz' "$root/proc/cmdline"
}
# Run a command in each ESP, which the tool keeps unmounted; it gets the UUID. The command must be quick: an ESP cannot
# be mounted for reading and for writing at once, so this and the tool keep each other out.
in_each_esp() { # command
    waited=0
    while [ "$waited" -lt 60 ] && pgrep -x zz-proxmox-boot >/dev/null 2>&1; do
        sleep 1
        waited=$((waited + 1))
    done
    for uuid in $(esp_uuids); do
        mounted_at=$(awk -v device="$(readlink -f "$root/dev/disk/by-uuid/$uuid")" '$1 == device { print $2; exit }' "$root/proc/mounts" 2>/dev/null)
        if [ -n "$mounted_at" ]; then (cd "$mounted_at" && "$1" "$uuid"); else in_unmounted_esp "$1" "$uuid"; fi </dev/null
    done
}
# A helper mounts the ESP read-only in a mount namespace of its own, and is ended once this shell is in its folder. So the
# system never has the mount, and the kernel releases it with this shell, however that ends.
in_unmounted_esp() { # command, UUID
    # shellcheck disable=SC2016 # these are of the inner shell
    {
        place=$(mktemp -d /run/nanny-esp.XXXXXX) || exit
        unshare --mount sh -c 'mount -n -r "$1" "$2" >&2 && cd "$2" && echo "helper $$" && exec sleep 10' sh "$root/dev/disk/by-uuid/$2" "$place"
        rmdir "$place"
    } 2>&1 | (
        why=''
        while read -r word rest && [ "$word" != helper ]; do why=${why:-"$word $rest"}; done
        if [ "$word" = helper ] && cd "/proc/$rest/cwd" 2>/dev/null; then
            kill "$rest"
            "$1" "$2" </dev/null
        else
            boot_problem loader "The ESP $2 cannot be read${why:+ ($why)}. See 'proxmox-boot-tool status'."
        fi
        cd / && cat >/dev/null
    )
}
# Set "entries", "command", and "by_pin" if the default is one that the tool writes for a pin.
read_esp() {
    command='proxmox-boot-tool refresh' by_pin='' efi_name=''
    # After a change of the loader, the files of the earlier one stay.
    if [ -d loader/entries ] && { [ ! -d grub ] || { [ -d "$root/sys/firmware/efi" ] && [ ! -e EFI/proxmox/grubx64.efi ]; }; }; then
        read_default .
        entries=$(bls_entries . "$chosen" | with_versions .)
        case $efi_name$chosen in proxmox-*.conf) by_pin=1 ;; esac
    else
        entries=$(grub_entries grub/grub.cfg 2>/dev/null | with_versions .)
        if grep -q -s -F "\"$(grub_default grub/grub.cfg 2>/dev/null)\"" "$root/etc/default/grub.d/proxmox-kernel-pin.cfg"; then
            # The tool takes the ID of a pinned entry from /boot/grub/grub.cfg, which only update-grub writes.
            by_pin=1 command="update-grub && $command"
        fi
    fi
}
check_esp() { # UUID; the last line names the kernel that it starts
    read_esp
    check_entries . "The ESP $1" "$command"
    if [ -n "$by_pin" ] && [ -z "$(pinned_kernels)" ] && [ "${starts:-$next}" != "$next" ]; then
        boot_problem loader "The ESP $1 would start the kernel $starts, whose pin was removed. $remedy"
    fi
    check_efi_loaders "$1"
    echo "starts $starts"
}
# The firmware may start from any ESP that has a loader for its mode, UEFI or BIOS. The tool updates no others.
is_bootable_esp() {
    if [ -d "$root/sys/firmware/efi" ]; then [ -e loader/loader.conf ] || [ -e EFI/proxmox/grubx64.efi ]; else [ -d grub ]; fi
}
check_bootable_esp() { # UUID
    ! is_bootable_esp || check_esp "$1"
}
check_esps() {
    found=$(in_each_esp check_bootable_esp)
    [ -n "$found" ] || found=$(in_each_esp check_esp)
    echo "$found" | grep -v -e '^starts ' -e '^$'
    [ -n "$found" ] ||
        boot_problem loader "No ESP in /etc/kernel/proxmox-boot-uuids exists, so new kernels reach none. See 'proxmox-boot-tool status'."
    for version in $(echo "$found" | sed -n 's/^starts //p' | sort -u | grep . || echo "$next"); do check_kernel "$version"; done
}
