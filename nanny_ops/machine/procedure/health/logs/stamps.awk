# The time of a line. Old versions of mawk have no mktime. Follows vocabulary.awk.
function is_within(value, limit) { return value <= limit && value >= -limit }
function midnight(year, month, day) {
    if (month < 3) { year--; month += 12 }
    return 86400 * (365 * year + int(year / 4) - int(year / 100) + int(year / 400) + int((153 * month - 457) / 5) + day - 719469)
}
function zone_seconds(text) { sub(/:/, "", text); return (text ~ /^-/ ? -60 : 60) * (60 * substr(text, 2, 2) + substr(text, 4, 2)) }
# A date may lack its year, or have day and month in either order. No line is younger than its file.
function likelier(one, other) { return one > written + 86400 || (other > one && other <= written + 86400) ? other : one }

# Return the start of the day with which a text ends, or 0; "found" is then that date.
function day_of(text,    part, month, year) {
    if (has(text, "20[0-9][0-9][-/.][01]?[0-9][-/.][0-3]?[0-9][-t_ ]*$")) { split(found, part, /[^0-9]/); return midnight(part[1], part[2] + 0, part[3]) }
    if (has(text, "[0-3]?[0-9][-/.][0-3]?[0-9][-/.]20[0-9][0-9][-, ]*$")) {
        split(found, part, /[^0-9]/)
        return likelier(midnight(part[3], part[2] + 0, part[1]), midnight(part[3], part[1] + 0, part[2]))
    }
    if (has(text, "[0-3]?[0-9][-/ ][a-z][a-z][a-z][-/ ]20[0-9][0-9] *$")) { split(found, part, /[-\/ ]/); month = part[2]; part[2] = part[1] }
    else if (has(text, "[a-z][a-z][a-z] +[0-3]?[0-9](,? 20[0-9][0-9])? *$")) { split(found, part, /[, ]+/); month = part[1] }
    else return 0
    month = (index(" jan feb mar apr may jun jul aug sep oct nov dec", " " month) + 3) / 4
    if (month < 1) return 0
    if (part[3] != "") return midnight(part[3], month, part[2])
    for (year = 1971 + int(written / 31556952); midnight(year, month, part[2]) > written + 86400; ) year--
    return midnight(year, month, part[2])
}

# Return the seconds since 1970, or 0. Sets "has_zone", and "unstamped" to the rest of the line.
function stamp_of(text,    at, date, part, rest, time) {
    unstamped = text; has_zone = 1
    if (text ~ /^\[?[{1]/ && has(text, "(^\\[?|\"(ts|time|timestamp)\": ?)1[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]")) {
        if (RSTART == 1) sub(/^[^ ]* /, "", unstamped)
        return substr(found, length(found) - 9) + 0
    }
    if (!match(text, /[ T:_-][0-2]?[0-9]:[0-5][0-9]:[0-6][0-9]/) || (RSTART > 160 && text !~ /^[{]/)) return 0
    at = RSTART; split(substr(text, at + 1, RLENGTH - 1), part, ":"); rest = substr(text, at + RLENGTH)
    date = at > 13 ? substr(text, at - 13, 13) : substr(text, 1, at - 1)
    if (!(date in days)) { days[date] = day_of(tolower(date)); date_length[date] = length(found) }
    if (!days[date]) return 0
    sub(/^[.,][0-9]+/, "", rest)
    if (rest ~ /^ [AP]M/) { part[1] = part[1] % 12 + (rest ~ /^ P/ ? 12 : 0); rest = substr(rest, 4) }
    time = days[date] + 3600 * part[1] + 60 * part[2] + part[3]
    sub(/^ /, "", rest)
    if (match(rest, /^[-+][01][0-9](:?[0-9][0-9])?/)) { time -= zone_seconds(substr(rest, 1, RLENGTH)); rest = substr(rest, RLENGTH + 1) }
    else has_zone = rest !~ /^Z[a-z]/ && sub(/^(Z|UTC|GMT)/, "", rest)
    at -= date_length[date] + 1
    # So short a beginning is a bracket or the day of the week.
    if (at <= 5) { sub(/^(20[0-9][0-9])?\]? /, "", rest); unstamped = rest } else unstamped = substr(text, 1, at) rest
    return time
}
