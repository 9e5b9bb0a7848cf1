# shellcheck shell=sh disable=SC2034,SC2154
# The two halves of a patch that is tried on a clone without a network: --download-only fetches the plan into apt's own
# cache and installs nothing; --no-refresh installs by the indexes that are there.
#
# nanny-ops: rehearsal
download_only=false no_refresh=false

# A clone has another machine ID, which decides on phased updates; --versions says which ones the original would get.
use_present_indexes() {
    echo 'APT::Get::Always-Include-Phased-Updates "true";' | tee -a "$work/plain.conf" >>"$work/apt.conf"
}

download_plan() {
    if [ -s "$work/plan" ]; then
        set --
        while read -r word; do set -- "$@" "$word"; done <"$work/command"
        attempt --download-only "$@"
        record_archives "$work/plan"
        if [ "$code" -ne 0 ]; then
            ! locked "$work/errors" || give_up "$work/errors"
            if grep 'Failed to fetch' "$work/errors" | names_outage; then note no_network; fi
            fail 100 "the packages could not be downloaded$(describe_cause "$work/errors")."
        fi
    fi
    changes <"$work/plan"
    exit 0
}
