# shellcheck shell=sh disable=SC2034,SC2119,SC2120,SC2154
# Compare what the running kernel uses with what the next boot has: modules, the initramfs, and the boot loader's entry.
# boot_loader.sh reads the entries, boot_devices.sh the disks, and boot_network.sh the network of a node.
# It only reads. Every patch script includes it, and a reboot runs it alone (see assembled.py), as one argument: for a
# VM, that must stay below 64 KiB after URL encoding.
#
# A problem is a line with a name, a tab, and sentences that include the remedy. The name is that of a module or of a
# network interface, or else "initramfs", "loader", "root", "fstab", "passphrase", "network" or "sdn". The administrator
# accepts a problem by writing its name into /etc/nanny-ops/next-boot-ignore.

boot_problem() { # name, sentences
    printf '%s\t%s\n' "$1" "$2"
}
has_program() {
    command -v "$1" >/dev/null 2>&1
}

# ---- Kernels ---------------------------------------------------------------------------------------------------------

# Sort by version. For rpm a number is newer than a word, so 553.16.1.el8 follows 553.el8; sort alone has it the other way.
sort_kernels() { # options of sort
    sed -E 's/\.((el|fc|amzn)[0-9])/.0.0.0.0.\1/g' | sort -V "$@" | sed -E 's/\.0\.0\.0\.0\.((el|fc|amzn)[0-9])/.\1/g'
}
# Print the installed kernels, the newest last: the version, and the suffix of its files in /boot. That is the version
# again, except on Alpine and Arch, where a new kernel takes over the names of the old one.
installed_kernels() (
    for tree in "$root"/lib/modules/*; do
        version=${tree##*/}
        if [ -e "$root/boot/vmlinuz-$version" ]; then continue; fi
        if [ -s "$tree/pkgbase" ]; then
            echo "$version $(cat "$tree/kernelbase" 2>/dev/null || cat "$tree/pkgbase")"
        elif [ -d "$tree/kernel" ] && [ -e "$root/boot/vmlinuz-${version##*-}" ]; then
            echo "$version ${version##*-}"
        fi
    done | sort_kernels
    for image in "$root"/boot/vmlinuz-[0-9]*.[0-9]*; do
        case $image in *.old | *.bak | *.dpkg-* | *.sig | *-x86_64) continue ;; esac
        [ ! -e "$image" ] || echo "${image##*/vmlinuz-} ${image##*/vmlinuz-}"
    done | sort_kernels
)
# A copy of UNPIN in protocol/agents/kernels.py.
unpin_command='proxmox-boot-tool kernel unpin && proxmox-boot-tool refresh'
# Print the kernels that proxmox-boot-tool has pinned; the first one starts next.
pinned_kernels() {
    for pin in "$root/etc/kernel/next-boot-pin" "$root/etc/kernel/proxmox-boot-pin"; do
        [ ! -s "$pin" ] || awk 'NR == 1 { sub(/\r/, ""); if (NF) print $1 }' "$pin"
    done
}
# The newest installed kernel, whether or not it starts next.
latest_kernel() {
    installed_kernels | tail -n 1 | cut -d ' ' -f 1
}
# The kernel that a reboot without a trial should start: the pinned one, the one that has replaced the running one, or the newest.
next_kernel() {
    pinned_kernels | head -n 1 | grep . && return
    installed_kernels | awk -v running="$(uname -r)" 'function flavour(version) { gsub(/[0-9.]/, "", version); return version }
        { newest = $1 }
        $1 != $2 && flavour($1) == flavour(running) { successor = $1 }
        END { if (NR) print successor != "" ? successor : newest }'
}
kernel_suffix() { # version
    echo "$boot_kernels" | awk -v version="$1" '$1 == version { suffix = $2 } END { print suffix != "" ? suffix : version }'
}
# The version that an x86 kernel has in its header; nothing for any other file.
image_version() { # file
    [ "$(dd if="$1" bs=1 skip=514 count=4 2>/dev/null | tr -d '\000')" = HdrS ] || return 0
    dd if="$1" bs=1 skip=$(($(od -An -tu2 -j526 -N2 "$1") + 512)) count=100 2>/dev/null | tr '\000' ' ' | awk '{ print $1; exit }'
}
check_image() { # version
    image=$root/boot/vmlinuz-$(kernel_suffix "$1")
    [ -e "$image" ] || return 0
    if [ ! -s "$image" ] && [ -s "$root/boot/vmlinuz-$(kernel_suffix "$running")" ]; then
        boot_problem loader "${image#"$root"} is empty. Install the kernel again.$(room_advice "$root/boot" /boot)"
    elif [ "${image##*/}" != "vmlinuz-$1" ] && found=$(image_version "$image") && [ "${found:-$1}" != "$1" ]; then
        boot_problem loader "${image#"$root"} is the kernel $found, but the modules are those of $1. Install the kernel again."
    fi
}

# ---- Modules ---------------------------------------------------------------------------------------------------------

# Print the modules of a kernel, also the built-in ones: the name as the kernel spells it, and the path.
kernel_modules() ( # version
    cd "$root/lib/modules/$1" 2>/dev/null || exit 0
    { find -L . -name build -prune -o -name source -prune -o -type f -name '*.ko*' -print; cat modules.builtin; } 2>/dev/null |
        module_names
)
module_names() {
    awk '{ name = $0; sub(/.*\//, "", name); gsub(/-/, "_", name) } sub(/\.ko(\.(gz|xz|zst))?$/, "", name) { print name, $0 }'
}
has_module() { # list of kernel_modules, name, beginning of its path
    echo "$1" | grep -q "^$2 ${3:-}"
}
# The command that installs the headers of a kernel, and by a meta package those of the later ones.
headers_command() { # version
    case $1 in
        *-pve) echo "apt install proxmox-default-headers proxmox-headers-$(echo "$1" | cut -d . -f 1,2) proxmox-headers-$1" && return ;;
        *uek*) echo 'dnf install kernel-uek-devel' && return ;;
    esac
    case " $(sed -n 's/^ID\(_LIKE\)\{0,1\}=//p' "$root/etc/os-release" 2>/dev/null | tr '"\n' '  ')" in
        *' alpine '*) echo "apk add linux-${1##*-}-dev" ;;
        *' arch '*) echo "pacman -S $(cat "$root/lib/modules/$1/pkgbase" 2>/dev/null || echo linux)-headers" ;;
        *suse*) echo 'zypper install kernel-default-devel' ;;
        *' rhel '* | *' fedora '*) echo 'dnf install kernel-devel' ;;
        *)
            meta=$(dpkg-query -W -f='${Package} ${Status}\n' 'linux-image-*-hwe-*' 2>/dev/null | sed -n 's/^linux-image-\([^ ]*\) .* installed$/\1/p' | head -n 1)
            echo "apt install linux-headers-${meta:-$(echo "$1" | sed 's/^\([0-9][^-]*-\)*//')} linux-headers-$1" ;;
    esac
}

# Print the packages of DKMS that the running kernel has, or of which it has loaded a module that a failed build has removed.
dkms_packages() {
    for folder in "$root"/var/lib/dkms/*/; do
        package=$(basename "$folder")
        set -- "$folder"kernel-"$running"-*
        if [ -e "$1" ]; then echo "$package" && continue; fi
        for name in $(dkms_names "$package"); do
            if grep -q -s "^$name .*(.*O.*)" "$root/proc/modules"; then echo "$package" && break; fi
        done
    done
}
# Whether no module of a package is loaded. That is unknown unless /proc/modules names some module of the running kernel.
is_unused() { # package
    for name in $(dkms_names "$1"); do
        ! grep -q -s "^$name " "$root/proc/modules" || return 1
    done
    [ -n "$(dkms_names "$1")" ] && [ -s "$root/lib/modules/$running/modules.dep" ] &&
        cut -d : -f 1 "$root/lib/modules/$running/modules.dep" | module_names | cut -d ' ' -f 1 |
        awk 'FILENAME == "-" { own[$1] = 1; next } $1 in own { found = 1 } END { exit !found }' - "$root/proc/modules" 2>/dev/null
}
used_dkms_packages() {
    for package in $(dkms_packages); do
        is_unused "$package" || echo "$package"
    done
}
dkms_names() { # package: its modules, as built for the running kernel or else as its dkms.conf has them
    printf '%s\n' "$root/var/lib/dkms/$1/kernel-$running"-*/module/* | module_names | cut -d ' ' -f 1 | grep . && return
    sed -n 's/^[[:space:]]*\(BUILT_MODULE\|PACKAGE\)_NAME[^=]*=.\{0,1\}\b\([A-Za-z0-9_-]\{1,\}\).*/\2/p' \
        "$root/var/lib/dkms/$1"/*/source/dkms.conf 2>/dev/null | tr - _
}
# Whether a kernel has the modules of a package: from DKMS, as weak updates of RHEL, or since they are a part of Linux
# now. The kernel's own module does not count if the package had replaced it, as for SR-IOV with i915.
has_dkms_modules() { # package, version
    built=$(printf '%s\n' "$root/var/lib/dkms/$1/kernel-$2"-*/module/* | module_names | cut -d ' ' -f 1)
    for name in ${built:-$(dkms_names "$1")}; do
        has_module "$next_modules" "$name" || return 1
        if [ -n "$built" ] || has_module "$next_modules" "$name" '\./\(weak-\)\{0,1\}updates/'; then continue; fi
        if [ -d "$root/var/lib/dkms/$1/original_module/$running" ] || has_module "$running_modules" "$name" '\(\./\)\{0,1\}kernel/'; then return 1; fi
    done
}
check_dkms() { # version; sets "reported", the modules that it has dealt with
    reported=''
    for package in $(used_dkms_packages); do
        has_dkms_modules "$package" "$1" && continue
        reported="$reported $(dkms_names "$package" | tr '\n' ' ')"
        lack="The kernel $1 lacks the DKMS module $package"
        if [ -d "$root/lib/modules/$1/build/include" ]; then
            boot_problem "$package" "$lack, whose build has failed or has not run. 'dkms autoinstall -k $1' builds it, or says why not."
        else
            boot_problem "$package" "$lack, since its headers are not installed. Run '$(headers_command "$1")'."
        fi
    done
}

# Print the modules of network cards for which a kernel has no driver under any name.
unserved_cards() { # version
    for card in "$root"/sys/class/net/*/device; do
        [ -L "$card/driver/module" ] || continue
        name=$(basename "$(readlink "$card/driver/module")")
        has_module "$next_modules" "$name" && continue
        device=$(cat "$card/modalias" 2>/dev/null)
        # The first 13 characters have the bus and the vendor.
        grep -s -F "alias $(echo "$device" | cut -c 1-13)" "$root/lib/modules/$1/modules.alias" | while read -r _ pattern _; do
            # shellcheck disable=SC2254 # an alias is a pattern
            case $device in $pattern) echo served && break ;; esac
        done | grep -q . || echo "$name"
    done
}
# Print "driver MODULE" for each module that has a driver, and "bound MODULE" if that has a device.
driver_modules() {
    for link in "$root"/sys/module/*/drivers/* "$root"/sys/module/*/drivers/*/*/driver; do
        [ -e "$link" ] || continue
        name=${link#"$root"/sys/module/}
        case $link in */driver) echo "bound ${name%%/*}" ;; *) echo "driver ${name%%/*}" ;; esac
    done
}
# Print the loaded modules that a kernel lacks, and that matter. Linux renames and merges helpers in each release, so a
# module of its own counts only if it drives disks, a network, a GPU or a file system, and no other has one of its aliases.
# Nor does a helper of a module that stays, or a module that is idle: os-prober loads all file systems, and mdadm all RAID
# levels. A virtual network device holds no reference to its module, which therefore never counts as idle.
# A module from elsewhere counts unless it is a live patch, or a program loads it from outside /lib/modules.
lacking_modules() { # version
    {
        echo "$next_modules" | sed 's/^/next /'
        echo "$running_modules" | sed 's/^/running /'
        sed 's/^alias/next-alias/' "$root/lib/modules/$1/modules.alias"
        sed 's/^alias/running-alias/' "$root/lib/modules/$running/modules.alias"
        sed 's/^/mounted /' "$root/proc/mounts"
        driver_modules
        sed 's/^/loaded /' "$root/proc/modules"
    } 2>/dev/null | awk '
        $1 == "next" { has[$2] = 1 }
        $1 == "running" && NF > 1 { path[$2] = $3; has_tree = 1 }
        $1 == "next-alias" { served[$2] = 1; name = $2; gsub(/-/, "_", name); has[name] = 1 }
        $1 == "running-alias" && ($2 in served) { renamed[$3] = 1 }
        $1 == "mounted" { mounted[$4] = 1 }
        $1 == "driver" || $1 == "bound" { devices[$2] = $1 }
        $1 != "loaded" || ($2 in has) || $NF ~ /^\(.*K/ { next }
        !($2 in mounted) && devices[$2] != "bound" && (path[$2] ~ /kernel\/fs\// || path[$2] ~ /kernel\/drivers\// && $NF !~ /^\(.*[OP]/) {
            references = $4
            for (count = split($5, user, ","); count > 0; count--) references -= (user[count] in idle)
            if (references <= 0 && (path[$2] !~ /drivers\/net\// || devices[$2] != "" || $4 > 0)) { idle[$2] = 1; next }
        }
        {
            # The kernel lists a module after those that use it.
            for (count = split($5, user, ","); count > 0; count--) if ((user[count] in has) || (user[count] in helper)) { helper[$2] = 1; next }
            if ($NF ~ /^\(.*[OP]/ || (path[$2] != "" && path[$2] !~ /^(\.\/)?kernel\//)) matters = path[$2] != "" || !has_tree
            else matters = !($2 in renamed) && path[$2] ~ /kernel\/(fs|drivers\/(net|scsi|nvme|ata|md|block|virtio|gpu))\//
            if (matters || (($2 in mounted) && !(("fs-" $2) in served))) print $2
        }'
}
check_modules() { # version
    next_modules=$(kernel_modules "$1")
    if [ "$1" = "$running" ]; then running_modules=$next_modules; else running_modules=$(kernel_modules "$running"); fi
    if [ -s "$root/lib/modules/$running/modules.dep" ] && [ ! -s "$root/lib/modules/$1/modules.dep" ]; then
        boot_problem modules "The kernel $1 can load no module, since it has no modules.dep. Install it again, or run 'depmod $1'."
        [ -n "$next_modules" ] || return 0
    fi
    if [ -e "$root/proc/modules" ] && ! cat "$root/proc/modules" >/dev/null 2>&1; then
        boot_problem modules '/proc/modules cannot be read, so the modules in use are unknown.'
    fi
    check_dkms "$1"
    for name in $({ unserved_cards "$1" && lacking_modules "$1"; } | sort -u); do
        case "$reported " in *" $name "*) continue ;; esac
        boot_problem "$name" "The kernel $1 lacks the module $name, which is in use. Install the package that has it for that kernel."
    done
}

# ---- The initramfs ---------------------------------------------------------------------------------------------------

initramfs_of() { # version
    set -- "$(kernel_suffix "$1")"
    for file in "initrd.img-$1" "initramfs-$1.img" "initrd-$1" "initramfs-$1"; do
        [ ! -e "$root/boot/$file" ] || { echo "$root/boot/$file" && return; }
    done
}
# Print the files in an initramfs, if a program can. Returns 1 if it is damaged, and 2 if no program knows its format.
list_initramfs() { # file
    for lister in lsinitramfs lsinitrd lsinitcpio; do
        if has_program "$lister"; then "$lister" "$1" 2>/dev/null && return || return 1; fi
    done
    case $(od -An -tx1 -N4 "$1" | tr -d ' ') in 1f8b*) packer=gzip ;; 28b52ffd) packer=zstd ;; fd377a58) packer=xz ;; *) return 2 ;; esac
    has_program "$packer" || return 2
    "$packer" -t <"$1" 2>/dev/null || return 1
    "$packer" -d <"$1" | cpio -t 2>/dev/null || true
}
size_of() { # file
    stat -L -c %s "$1" 2>/dev/null || echo 0
}
free_bytes() { # folder
    stat -f -c '%a %S' "$1" 2>/dev/null | awk '{ printf "%.0f\n", $1 * $2 }'
}
# Print a sentence if a folder has no room for another kernel and initramfs of the size of the running ones.
room_advice() { # folder, its name
    set -- "$2" "$(free_bytes "$1")" $(($(size_of "$(initramfs_of "$running")") + $(size_of "$root/boot/vmlinuz-$running")))
    if [ -n "$2" ] && [ "$2" -lt "$3" ]; then echo " $1 has only $(($2 / 1048576)) MiB left, so remove old kernels first."; fi
}
bad_initramfs() { # version, what is wrong
    command="update-initramfs -c -k $1"
    if ! has_program update-initramfs; then
        if has_program dracut; then command="dracut --force --kver $1"; fi
        if has_program mkinitcpio; then command='mkinitcpio -P'; fi
        if has_program mkinitfs; then command="mkinitfs $1"; fi
    fi
    boot_problem initramfs "The initramfs of the kernel $1 $2. Run '$command'.$(room_advice "$root/boot" /boot)"
}
# Print what is wrong with the content of an initramfs; nothing if its files could not be listed.
initramfs_gap() { # version; the list is on stdin
    root_type=$(awk '$2 == "/" { type = $3 } END { print type }' "$root/proc/mounts" 2>/dev/null)
    has_module "$next_modules" "$root_type" '\./' || root_type=''
    awk -v version="$1" -v type="$root_type" 'NF { is_listed = 1 }
        /(^|[ \/])init( -> .*)?$/ { has_init = 1 }
        /lib\/modules\/[0-9]/ { if (index($0, "lib/modules/" version)) has_own = 1; else has_other = 1 }
        index($0, "/" type ".ko") { has_root = 1 }
        END {
            if (!is_listed) exit
            if (!has_init) print "is incomplete"
            else if (has_other && !has_own) print "was made for another kernel"
            else if (type != "" && !has_root) print "lacks the module " type " for the root file system"
        }'
}
is_newer_than_boot() { # file
    [ "$(stat -L -c %Y "$1" 2>/dev/null || echo 1)" -gt "$(sed -n 's/^btime //p' "$root/proc/stat" 2>/dev/null | grep . || echo 0)" ]
}
check_initramfs() { # version
    file=$(initramfs_of "$1")
    proven=$(initramfs_of "$running")
    if [ -z "$file" ]; then
        [ -z "$proven" ] || bad_initramfs "$1" 'is missing'
        return 0
    fi
    if [ "$file" = "$proven" ]; then # this machine has booted with it, unless it was written since
        is_newer_than_boot "$file" || return 0
        proven=''
    fi
    if [ ! -s "$file" ]; then
        if [ -z "$proven" ] || [ -s "$proven" ]; then bad_initramfs "$1" 'is empty'; fi
        return 0
    fi
    listed=$(list_initramfs "$file")
    code=$?
    if [ "$code" -eq 0 ]; then
        gap=$(echo "$listed" | initramfs_gap "$1")
        [ -n "$gap" ] || gap=$(lacking_disk_driver "$listed" "$proven" | sed 's/.*/lacks the module & for the root disk/')
        [ -z "$gap" ] || bad_initramfs "$1" "$gap"
    elif [ "$code" -eq 1 ] && { [ -z "$proven" ] || list_initramfs "$proven" >/dev/null; }; then
        bad_initramfs "$1" 'is truncated or damaged'
    elif [ $(($(size_of "$file") * 2)) -lt "$(size_of "$proven")" ]; then # no program can read them, so only the size tells
        bad_initramfs "$1" 'seems truncated: it has less than half the size of the running one'
    fi
}

check_kernel() { # version, or nothing
    [ -n "$1" ] || return 0
    check_image "$1"
    check_modules "$1"
    check_pool_features "$1"
    check_initramfs "$1"
}
check_installed_kernel() { # version
    if [ -e "$root/boot/vmlinuz-$1" ]; then check_kernel "$1"; else boot_problem kernel "The kernel $1 is not installed."; fi
}

# ---- All of it -------------------------------------------------------------------------------------------------------

# Set "running", "next" and "boot_kernels". False if this system starts no kernel of its own: a container, or a virtual
# machine that gets its kernel from QEMU.
read_kernels() {
    ! in_container || return 1
    running=$(uname -r)
    boot_kernels=$(installed_kernels)
    next=$(next_kernel)
    if is_started_by_grub || [ -d "$root/sys/firmware/efi" ]; then next=${next:-$running}; fi
    [ -n "$next" ]
}
# Drop repeats, and the problems that the administrator has accepted.
unaccepted() {
    awk -F '\t' -v list="$root/etc/nanny-ops/next-boot-ignore" 'function key(name) { gsub(/-/, "_", name); return tolower(name) }
        BEGIN { while ((getline line <list) > 0) { sub(/#.*/, "", line); gsub(/[^A-Za-z0-9_.+-]/, "", line); accepted[key(line)] = 1 } }
        !(key($1) in accepted) && !seen[$0]++'
}
# Check what is the same for every kernel.
check_settings() {
    check_fstab
    if [ -d "$root/etc/pve" ] || grep -q -s -x 'Package: pve-manager' "$root/var/lib/dpkg/status"; then check_network; fi
}
boot_problems() { # after read_kernels
    if [ -n "$(pinned_kernels)" ] && [ ! -e "$root/boot/vmlinuz-$next" ]; then
        boot_problem loader "The pinned kernel $next is not installed. Run '$unpin_command'."
    elif uses_boot_tool; then
        check_esps
    else
        [ "$next" = "$running" ] || check_mounts
        starts=${boot_kernels:+$next}
        if find_loader; then check_entries "$folder" "$loader" "$command"; fi
        check_kernel "$starts"
        in_mounted_esp check_efi_loaders
    fi
    check_settings
}
