# shellcheck shell=sh disable=SC2016,SC2154
# Find the errors of which one line is enough, since no wait mends them. permanent_errors.py decides which of them count.
# A lost connection is not among them: any restart of a database causes that.
# Follows log_files.sh, vocabulary.awk and stamps.awk. The tags of the rows are in stored looks, and must stay.
#
# A line has a kind and its pattern, in lower case. A pattern ends before the name of what is missing, or includes that
# name, because the match and the word after it tell one error from another.
patterns=$(cat <<'END'
abi node_module_version|compiled against a different node|did not self-register|err_dlopen_failed
abi invalid elf header|wrong elf class|exec format error|bad interpreter
abi bad magic number in '|may indicate binary incompatibility|was compiled using numpy
abi compiled with module api|requires? a php version|incompatible library version|your ruby version is
abi perl api version|perl binaries are mismatched|you must install or update [.]net
abi unsupportedclassversionerror:|unsupported class file major version|inaccessibleobjectexception:
library [^ ]+: cannot open shared object file|error loading shared library|undefined symbol:|[^ ]+: symbol not found
library version .[a-z]+_[0-9.]+. not found|unable to load (dynamic|shared) library|unsatisfiedlinkerror:|dllnotfoundexception:
module no module named|cannot import name|module [^ ]+ has no attribute|distributionnotfound: the|no package metadata was found for
module cannot find (module|package) ['"]|err_require_esm|err_package_path_not_exported|does not provide an export named
module could not locate the bindings file|cannot load such file --|bundler::gemnotfound|can't locate [^ ]+ in @inc
module noclassdeffounderror:|classnotfoundexception:|nosuch(method|field)error:|abstractmethoderror:
module call to undefined (function|method)|(class|interface|trait) ['"][^ ]+ not found|failed opening required|could not find driver
module could not load file or assembly|missingmethodexception:|typeloadexception:
migration migrations? ([^ ]+ )?failed|(failed|unable) to (run|apply|execute) ([a-z]+ )?migration|failed to migrate
migration error (running|applying|during) ([a-z]+ )?migration|unapplied migration|(pending)?migration(error|exception)
migration can't locate revision|dirty database version|flyway[a-z]*exception
schema no such (column|table):|unknown column|invalid column name|has no column named|table [^ ]+ doesn't exist
schema (column|relation) [^ ]+ (of relation [^ ]+ )?does not exist|database disk image is malformed
END
)
any_pattern=$(printf '%s\n' "$patterns" | cut -d ' ' -f 2-)
# The function sets "kind" and "key" for a permanent error. Not permanent is what a program calls harmless itself; what PAM,
# MariaDB and passlib log after a good upgrade; a missing driver for a graphics card; and what a stranger causes by
# calling a file of WordPress directly. A migration that finds its database still starting is tried again.
matcher='
    BEGIN {
        count = split(ENVIRON["PATTERNS"], pattern, "\n")
        for (i = 1; i <= count; i++) { kinds[i] = pattern[i]; sub(/ .*/, "", kinds[i]); sub(/^[a-z]* /, "", pattern[i]) }
    }
    function is_permanent(line,    i, text, head, rest) {
        text = tolower(substr(line, 1, 1000))
        for (i = 1; i <= count; i++) if (match(text, pattern[i])) break
        if (i > count) return 0
        kind = kinds[i]; key = substr(text, RSTART, RLENGTH)
        head = substr(text, 1, RSTART - 1); rest = substr(text, RSTART + RLENGTH)
        if (match(rest, /^ ?[^ ]+/)) key = key substr(rest, 1, RLENGTH)
        gsub(/[0-9]+/, "0", key); gsub(/\t/, " ", key)
        if (text ~ /php startup: /) return 1
        if (head ~ /(^|[^a-z_\/.])(warn|warning|wrn|notice|info|inf|debug|dbg)([^a-z_\/.]|$)|[a-z]warning: /) return 0
        if (text ~ /optional|falling back|fall(s )?back to|skipping|ignoring|migrations? failed: 0|(^| )0 migrations? failed/) return 0
        if (kind == "migration" && text ~ /refused|is starting up|database is locked|(not|n.t|failed to|unable to) connect/) return 0
        return text !~ /pam unable to dlopen|libcuda|libcudnn|libnv|__about__|table .(mysql|sys|performance_schema)\.|(undefined function|not found).* in [^ ]*\/wp-/
    }
    # Return the error with the latest line, and forget its place. Those of a replaced process must not crowd it out.
    function take_latest(places,    id, latest) {
        for (id in places) if (latest == "" || places[id] > places[latest]) latest = id
        delete places[latest]
        return latest
    }
    function quoted(line) {
        gsub(/\033\[[0-9;]*m/, "", line); gsub(/[\t\r]/, " ", line); line = substr(line, 1, 400)
        if (length(line) == 400) sub(/:[^ "]*$/, ":", line) # the node would not recognise a password that is cut
        return line
    }'
export PATTERNS="$patterns"
candidates() { grep -a -i -E -e "$any_pattern" "$@"; }
# Print the first two rows whose key is not in the earlier log, which is on stdin; a row loses its key, the first field.
unless_known() { # rows
    candidates | ROWS=$1 awk "$matcher"'
        is_permanent($0) { known[key] = 1 }
        END {
            total = split(ENVIRON["ROWS"], rows, "\n")
            for (n = 1; n <= total; n++) {
                at = index(rows[n], "\t")
                if (!(substr(rows[n], 1, at - 1) in known) && ++printed <= 2) print substr(rows[n], at + 1)
            }
        }'
}

# Print each new error of a service with the times of its first and last line, and how far the service's journal reaches
# back. The earlier journal is read only for a service with such a line, so it can be read as a whole.
permanent_in_journal() { # the time of the patch
    # Left out are the services that log what strangers, containers, guests or this check have said.
    found=$(log_of_all "$1" | candidates | awk "$matcher"'
        { unit = $5; sub(/(\[[0-9]+\])?:$/, "", unit); line = substr($0, index($0, $5) + length($5) + 1) }
        unit !~ ENVIRON["SERVICE_NAME"] || unit ~ /\\|^(ssh|dropbear|systemd-|user@|nanny-|qemu-g|pve|libvirt|docker|containerd|fail2ban|crowdsec)/ { next }
        is_permanent(line) {
            id = unit "\t" key
            if (!(id in first)) { if (errors[unit]++ >= 300) next; first[id] = $2 " " $3; said[id] = quoted(line); sort[id] = kind }
            last[id] = $2 " " $3; place[id] = NR
        }
        END { while ((id = take_latest(place)) != "") { split(id, part, "\t")
            if (shown[part[1]]++ < 30) print id "\ttelling_journal\t" part[1] "\t" sort[id] "\t" first[id] "\t" last[id] "\t" said[id] } }')
    for unit in $(printf '%s\n' "$found" | cut -f 1 | sort -u | head -n 4); do
        oldest=$(log_begins "$unit")
        rows=$(printf '%s\n' "$found" | awk -F '\t' -v unit="$unit" '$1 == unit' | cut -f 2-)
        # The row "journal_begins" is missing if there was no time to read all of it.
        { { log_of "$unit" --until "$1" && printf 'journal_begins\t%s\t%.12s\n' "$unit" "$oldest" >&3; } |
            unless_known "$rows"; } 3>&1
    done
}

older_copies() { # what find is to do with those of $file
    timeout 3 find "${file%/*}/" -maxdepth 1 -type f -name "${name%%[-._0-9]*}*" ! -mmin "-$minutes" "$@"
}

# Print each error near the end of a log file that neither the rest of the file nor its older copies have, with the
# places of its first and last line and the latest time at which that can have been written; and the earliest time at
# which one of those copies was created or written.
permanent_in_files() { # the time of the patch
    minutes=$((($(date +%s) - $1) / 60 + 1)) until=$(($(date +%s) + 10)) files=0
    log_files -mmin "-$minutes" -size +0 | while read -r file; do
        if [ $files -ge 6 ] || [ "$(date +%s)" -ge $until ]; then break; fi
        size=$(stat -c %s "$file") || continue
        start=$((size > 200000 ? size - 200000 : 0))
        tail -c "+$((start + 1))" "$file" | candidates -q || continue
        rows=$(tail -c "+$((start + 1))" "$file" | head -c $((size - start)) | tr '\0' ' ' |
            FILE=$file awk -v at=$start -v written="$(stat -c %Y "$file")" "$vocabulary
            $stamps$matcher"'
            # A line is no younger than the next stamp, and the last stamp no younger than the file. The zone of the
            # stamps is unknown, but a multiple of 15 minutes. The time of a file lags a little behind the clock.
            function written_by(stamp) {
                if (!stamp || stamp > last_stamp) return written
                return stamp + 900 * int((written + 1 - last_stamp + 90000) / 900) - 90000
            }
            is_permanent($0) {
                if (!(key in first)) { first[key] = at; said[key] = quoted($0); sort[key] = kind }
                last[key] = place[key] = at; undated[key] = has_errors = 1; next_stamp[key] = 0
            }
            has_errors && (line_stamp = stamp_of(substr($0, 1, 1000))) {
                last_stamp = line_stamp
                for (key in undated) next_stamp[key] = line_stamp
                split("", undated)
            }
            { at += length($0) + 1 }
            END { while (++shown <= 30 && (key = take_latest(place)) != "")
                printf "%s\ttelling_file\t%s\t%s\t%.0f\t%.0f\t%.0f\t%s\n", key, ENVIRON["FILE"], sort[key], first[key], last[key],
                    written_by(next_stamp[key]), said[key] }')
        [ -n "$rows" ] || continue
        files=$((files + 1)) name=${file##*/}
        stat -c 'file_created	%n	%W' "$file"
        older_copies -exec stat -c '%W %Y' {} + | tr ' ' '\n' | grep -x '[1-9][0-9]*' | sort -n |
            FILE=$file awk 'NR == 1 { print "file_begins\t" ENVIRON["FILE"] "\t" $0 }'
        {
            timeout 3 head -c $start "$file"
            older_copies \( -name '*.gz' -exec gzip -dc {} \; -o -exec cat {} \; \)
        } | unless_known "$rows"
    done
}
