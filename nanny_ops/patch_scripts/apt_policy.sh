# shellcheck shell=sh disable=SC2034
# Parse the output of "apt-cache policy": first that without arguments, which lists the indexes, then that for packages.

# awk: a rule that sets "row" to the kind of each line, and the variables of that kind. It stands before the other rules.
#   index    "file" describes an index, or dpkg's status file if it begins with a slash
#   release  the fields of that index, which value() returns
#   package  "package" is the name; its versions follow, the newest first
#   version  "listed" is a version, "rank" its priority, and "is_installed" says whether it is the installed one
#   offer    the index "file" has that version
# shellcheck disable=SC2016 # these are awk's
awk_policy='function value(key) { return match($0, "[ ,]" key "=[^,]*") ? substr($0, RSTART + 3, RLENGTH - 3) : "" }
{
    row = ""
    if (/^[^ ]/ && !(in_indexes && /^-?[0-9]+ /)) {
        in_indexes = $0 == "Package files:"
        row = "package"; package = $1; sub(/:$/, "", package)
    } else if (!in_indexes && /^( \*\*\*|    ) [^ ]/) {
        row = "version"; is_installed = $1 == "***"; listed = $(1 + is_installed) ""; rank = $(2 + is_installed) + 0
    } else if (match($0, /^ *-?[0-9]+ /)) {
        row = in_indexes ? "index" : "offer"; file = substr($0, RLENGTH + 1)
    } else if (in_indexes && $1 == "release") row = "release"
}
'
