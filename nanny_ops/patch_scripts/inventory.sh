# shellcheck shell=sh disable=SC2034,SC2154
# Report the installed packages and the running kernel, if --inventory asks for them.
#
# nanny-ops: inventory
#
# A script provides list_inventory, which prints a line for each package with these fields, separated by tabs: name,
# version, architecture, source name, source version, module stream, origin. It is false if the list is incomplete.

# Whether the code of every process can be read. One that has ended, or is in a nested container, does not count.
processes_readable() {
    [ ! -e "$work/code-unread" ] || return 1
    head -c 1 "$root/proc/1/maps" >/dev/null 2>&1 || return 1
    for maps in "$root"/proc/[0-9]*/maps; do
        if { true <"$maps"; } 2>/dev/null; then continue; fi
        if awk '/^NSpid:/ { nested = NF > 2 } /^VmSize:/ { runs = 1 } END { exit nested || !runs }' \
            "${maps%maps}status" 2>/dev/null; then return 1; fi
    done
}

# The option's value is the SHA-256 of the list that the control plane has; an equal list is not printed again.
report_inventory() { # package manager, architecture
    [ -n "$known_inventory" ] || return 0
    (list_inventory) >"$work/inventory-rows" 2>"$work/inventory-errors" || : >"$work/inventory-rows"
    awk -F '\t' '$1 != "" && $2 != "" {
        if ($4 == $1) $4 = ""
        if ($5 "" == $2 "") $5 = ""
        for (i = 3; i <= 6; i++) if ($i == "") $i = "-"
        print $1, $2, $3, $4, $5, $6, substr($7, 1, 200) }' "$work/inventory-rows" | sort -u >"$work/inventory"
    if [ ! -s "$work/inventory" ]; then
        note warning text "the installed packages cannot be listed: $(head -n 1 "$work/inventory-errors")"
        return 0
    fi
    digest=$(echo "$(release ID) $(release VERSION_ID) $2" | cat - "$work/inventory" | sha256sum)
    digest=${digest%% *}
    [ "$digest" = "$known_inventory" ] || awk "$awk_text"'
        function flush() { if (rows != "") print "nanny-note {\"kind\":\"installed\",\"rows\":[" substr(rows, 2) "]}"; rows = "" }
        { rows = rows "," text(substr($0, 1, 1000)); if (length(rows) > 2500) flush() } END { flush() }' "$work/inventory"
    contained=false readable=false
    if in_container; then contained=true; fi
    if processes_readable; then readable=true; fi
    note inventory digest "$digest" count: "$(grep -c . "$work/inventory")" manager "$1" architecture "$2" \
        kernel "$(uname -r)" kernel_build "$(uname -v)" in_container: "$contained" processes_read: "$readable"
}
