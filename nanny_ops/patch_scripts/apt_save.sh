# shellcheck shell=sh disable=SC2034,SC2154
# The part of save.sh that is apt's own. Debian's repositories drop old versions, so the installed files are repacked.
suffix=deb

package_sources() {
    dpkg_packages | awk -F '\t' -v OFS='\t' -v kernels="$kernels" '{
        obstacle = $7 ~ / ok (installed|triggers-[a-z]*)$/ ? "" : "unfinished"
        print $1, $4, $5, $6 + 0, ($1 ~ kernels || $1 == "ca-certificates" ? "unsupported" : obstacle) }
        END { exit !NR }'
}
prepare_saving() { :; }
is_obtainable() { :; }
obtain_package() { # name, version, file
    repack "$1" "$packing/tree" $((guest_budget * packed_part)) "$saving_seconds"
    case $? in 0) ;; 7) why=no_room && return 1 ;; *) has_time_to_save; return 1 ;; esac
    mv "$packing/tree/package.deb" "$3" && rm -rf "$packing/tree"
}
