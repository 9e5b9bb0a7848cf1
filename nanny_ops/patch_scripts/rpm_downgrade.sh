# shellcheck shell=sh disable=SC2034,SC2154
# The part of originals.sh that dnf and zypper share. Each provides run_way_back, which installs the files.
suffix=rpm

# An update is the distribution's own if its vendor also supplies the base system, and if it stays within its series.
# Only dnf changes the vendor of a package, and has the new one in the fifth column of $work/offered.
update_origins() { # plan
    touch "$work/offered"
    rpm -qa --qf '%{NAME}\t%{VENDOR}\n' | awk -F '\t' -v OFS='\t' "$awk_series$awk_plain_name"'
        FILENAME == "-" { vendor[$1] = $2; if ($1 ~ /^(glibc|filesystem|rpm|(openSUSE|Leap)-release)$/) own[$2] = 1; next }
        FILENAME == ARGV[2] { if ($5 != "") offered_by[$1, $2] = $5; next }
        { is_own = vendor[plain_name($1)] in own && (!(($1, $3) in offered_by) || offered_by[$1, $3] in own)
          print $1, (is_own && !is_new_series($2, $3) ? "distribution" : "vendor") }' - "$work/offered" "$1"
}

# The header has the checksums of all files. Its signature was checked at the installation, and is checked again at the
# next one; here only its digests tell a download that was cut off.
original_files() {
    find "$fetched_folder" -type f -name '*.rpm' -exec "${rpm_program:-/usr/bin/rpm}" -K --nosignature {} + 2>/dev/null |
        sed -n '/NOT OK/d; s/\.rpm: .*OK$/.rpm/p' >"$work/whole"
    [ -s "$work/whole" ] || return 0
    set -- "${rpm_format%??}\\t%{SHA1HEADER}%{SHA256HEADER}\\n"
    rpm -qa --qf "$1" | by_name >"$work/headers"
    tr '\n' '\0' <"$work/whole" | xargs -0 "${rpm_program:-/usr/bin/rpm}" -qp --nosignature --qf "$1" 2>/dev/null | by_name >"$work/file-headers"
    [ "$(wc -l <"$work/whole")" -eq "$(wc -l <"$work/file-headers")" ] || return 0
    paste "$work/file-headers" "$work/whole" | awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { has[$1, $2, $4] = 1; next }
        $4 ~ /[0-9]/ && ($1, $2, $4) in has { print $1, $2, $5 }' "$work/headers" -
}

torn_packages() {
    unfinished_packages
}
rpm_label() { # name, version
    case $1 in
        *.i?86) echo "${1%.*}-${2#*:}.${1##*.}" ;;
        *) rpm -q --qf '%{NAME}-%{VERSION}-%{RELEASE}.%{ARCH}\n' "$1-${2#*:}" | grep -e "\\.$native\$" -e '\.noarch$' ;;
    esac
}
# After a kill, rpm has both versions, and the files may be those of either. So the wanted version is taken out of the
# database, and is then installed as usual.
forget_torn() {
    while IFS="$tab" read -r name _ version; do
        if [ -n "$version" ] && grep -q -x -F -e "$name" "$work/unfinished"; then
            rpm -e --justdb --nodeps --noscripts --notriggers "$(rpm_label "$name" "$version")"
        fi
    done <"$work/way-back"
    installed >"$work/before"
}
# A version stays beside the wanted one if its %preun script fails.
erase_unwanted() {
    unfinished_packages >"$work/unfinished"
    while IFS="$tab" read -r name from _; do
        if grep -q -x -F -e "$name" "$work/unfinished"; then rpm -e --nodeps --nopreun "$(rpm_label "$name" "$from")"; fi
    done <"$work/plan"
}

# rpm moves an edited configuration file to *.rpmsave if the package does not mark it noreplace, or no longer has it, and
# never moves it back. Write for each package when its present version was installed, and the direction of its change.
note_configuration() {
    while IFS="$tab" read -r name from to; do
        if [ -z "$from" ] || [ -z "$to" ]; then continue; fi
        since=$(rpm -q --qf '%{INSTALLTID}\n' "$name" | sort -n | tail -n 1)
        # An update that is installed again has to displace the files that it has displaced before.
        if is_older "$from" "$to"; then rpm -qc "$name" >>"$work/displaced"; fi
        echo "$name $since"
    done <"$work/plan" >"$work/since"
    touch "$work/displaced"
}
restore_configuration() {
    while read -r name since; do
        rpm -qc "$name" | while read -r file; do
            [ "$(stat -c %Z "$file.rpmsave" 2>/dev/null || echo 0)" -ge "$since" ] || continue
            ! grep -q -x -F -e "$file" "$work/displaced" || continue
            # Only the package's own content may be overwritten. "rpm -V" does not compare that of every file.
            rpm -q --qf '[%{FILEDIGESTS} %{FILENAMES}\n]' "$name" | grep -q -x -F -e "$(digest <"$file" || echo none) $file" || continue
            mv "$file.rpmsave" "$file" && note warning text "rpm had moved your $file aside, which may have caused the failure. It is in use again."
        done
    done <"$work/since"
}

# rpm would also replace a *.rpmsave that is there, so each has a copy until the transaction has ended.
copy_saved_configuration() {
    stamp=$(date +%Y%m%d%H%M%S)
    cut -f 1 "$work/plan" | while read -r name; do rpm -qc "$name"; done | sort -u | while read -r file; do
        [ ! -f "$file.rpmsave" ] || { cp -p "$file.rpmsave" "$file.rpmsave.$stamp" && echo "$file.rpmsave"; }
    done >"$work/copied"
}
drop_needless_copies() {
    while read -r file; do
        if sum=$(digest <"$file") && [ "$sum" = "$(digest <"$file.$stamp")" ]; then rm "$file.$stamp" && continue; fi
        note warning text "rpm has replaced $file. Its earlier content is in $file.$stamp."
    done <"$work/copied"
}

try_way_back() {
    # With two versions of a package, a simulation tells nothing; it is repeated after forget_torn.
    if [ -s "$work/unfinished" ]; then awk -F '\t' -v OFS='\t' '{ print $1, "-", $3 }' "$work/way-back"; else simulate_files; fi
}
install_way_back() {
    note_configuration
    if [ -s "$work/unfinished" ]; then
        forget_torn
        : >"$work/unfinished"
        simulate_way_back || { echo "error: $obstacle" >>"$said.errors" && return; }
    fi
    copy_saved_configuration
    run_way_back
    erase_unwanted
    drop_needless_copies
    restore_configuration
}
