# shellcheck shell=bash disable=SC2154
# The set "search" adds Debian's own packages to a guest of "drawn", in place of the empty innocent packages.
# shellcheck disable=SC2086
add_innocents() { offer_updates $candidates; }
