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
    rpm -q --qf '%{NAME} %{VERSION}-%{RELEASE} %{ARCH}\n' "$(plain_names "$1")-${2#*:}" |
        awk -v wanted="$1" "$awk_full_name"'full_name($1, $3) == wanted { print $1 "-" $2 "." $3 }'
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
# never moves it back. The dates of such a file do not tell when that happened, since a restore from a backup changes them.
# So each transaction first records the edited files: package, version, new version, checksum and path. The record
# expires like the saved packages.
edited_record=$saved_packages/.edited
packaged_checksums() { # package
    rpm -q --qf '[%{FILEDIGESTS}  %{FILENAMES}\n]' "$1"
}
note_configuration() {
    awk -F '\t' -v OFS='\t' '$2 != "" && $3 != "" { print $1, $2, $3 }' "$work/plan" >"$work/changing"
    while IFS="$tab" read -r name from to; do
        rpm -qc "$name" | grep '^/' | tr '\n' '\0' | xargs -0 -r sha256sum >"$work/in-place" 2>/dev/null
        [ -s "$work/in-place" ] || continue
        packaged_checksums "$name" | awk -v step="$name $from $to" 'FILENAME == "-" { own[$0] = 1; next } !($0 in own) { print step, $0 }' - "$work/in-place"
    done <"$work/changing" >"$work/edited-now"
    [ -s "$work/edited-now" ] || return 0
    content=$({ [ ! -e "$edited_record" ] || recorded_edits; } | sort -u - "$work/edited-now")
    { mkdir -p "$saved_packages" && chmod 700 "$saved_packages" && replace_file "$edited_record" "$content"; } ||
        note warning text "$edited_record cannot be written, so a downgrade does not put back files that rpm moves to *.rpmsave."
}
# Print the record. Of a planned package, only this step counts, and the step that has installed its present version.
recorded_edits() {
    awk 'FILENAME == ARGV[1] { from[$1] = $2; to[$1] = $3; next }
        !($1 in from) || $3 "" == from[$1] || $2 "" == from[$1] && $3 "" == to[$1]' "$work/changing" "$edited_record"
}
# An update that is installed again has to displace the files that it has displaced before.
note_displaced() {
    while IFS="$tab" read -r name from to; do
        if is_older "$from" "$to"; then rpm -qc "$name"; fi
    done <"$work/changing" >"$work/displaced"
}
restore_configuration() {
    [ -e "$edited_record" ] || return 0
    recorded_edits | awk 'FILENAME == ARGV[1] { is_planned[$1] = 1; next } $1 in is_planned' "$work/changing" - | while read -r name _ _ edited file; do
        [ -f "$file.rpmsave" ] || continue
        [ "$(digest <"$file.rpmsave")" = "$edited" ] || continue
        ! grep -q -x -F -e "$file" "$work/displaced" || continue
        # Only the package's own content may be overwritten. "rpm -V" does not compare that of every file.
        packaged_checksums "$name" | grep -q -x -F -e "$(digest <"$file" || echo none)  $file" || continue
        mv "$file.rpmsave" "$file" && note warning text "rpm had moved your $file aside, which may have caused the failure. It is in use again."
    done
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
    note_displaced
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
