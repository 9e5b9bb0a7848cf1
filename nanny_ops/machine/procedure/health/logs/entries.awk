# Give each line from sources.sh its time and its service, and pass it to see() in events.awk.
BEGIN { local_zone = zone_seconds(zone); journal_begins = now + 86400 }

# Only the system's log says who has written a line. What a job logs itself has cron's unit too.
function is_cron(time, text) {
    if (owner !~ /^(CROND?|crond?([.]service)?)$/ || text !~ /^(\([^ ]+\) [A-Za-z]+ \(|pam_|USER )/) return 0
    see_cron(time, text)
    return 1
}
function see_journal(text,    time) {
    # A further line of a message is indented.
    if (text ~ /^ /) { see(journal_time, text); return }
    owner = $5; sub(/(\[[0-9]+\])?:$/, "", owner)
    pid = substr($5, length(owner) + 2) + 0
    time = $1 == "@" ? $2 + 0 : stamp_of($2 " " $3)
    if (!time) return
    if (time < journal_begins) journal_begins = time
    text = substr(text, index(text, $5) + length($5) + 1)
    if ($1 == "@") { see_unit(time, owner, text); return }
    if (is_cron(time, text)) { journal_time = 0; return }
    if (owner in service_of) owner = service_of[owner]
    stamp_of(text); see(journal_time = time, unstamped)
}
# Syslog repeats the journal, so it counts only for the time before the journal begins.
function see_syslog(time, text) {
    if (time >= journal_begins || !match(text, / [^ ]+: /)) return
    owner = pid = substr(text, RSTART + 1, RLENGTH - 3); text = substr(text, RSTART + RLENGTH)
    sub(/(\[|\/).*/, "", owner); sub(/^.*\[/, "", pid); pid += 0
    if (owner == "systemd") { if (pid == 1 && has(text, "[^ ]+[.]service")) see_unit(time, found, text); return }
    if (is_cron(time, text)) return
    if (owner in service_of) owner = service_of[owner]
    stamp_of(text); see(time, unstamped)
}
# nginx logs a visitor's path with its line breaks, in at most 2,048 bytes. Such an entry begins with an open quote,
# unless the visitor closes it, and ends with the request, which shows the number of breaks.
function is_forged(text,    breaks) {
    if (forged_bytes > 0) {
        forged_bytes = text ~ /, request: "[^ ]+ [^ ]*%0[Aa]/ ? 0 : forged_bytes - length(text) - 1
        return 1
    }
    if (text ~ /#[0-9]+: [*][0-9]+ [a-z() ]*"\//) {
        quotes_visitors = 1
        if (!index(text, ", client: ")) { forged_bytes = 2040 - length(text); return 1 }
    }
    if (!quotes_visitors || !has(text, ", request: \"[A-Z]+ [^ ?]*%0[Aa][^ ?]*")) return 0
    for (breaks = gsub(/%0[Aa]/, "", found); breaks && kept_lines; breaks--) kept_lines--
    while (last_stamped && (last_stamped > kept_lines || !stamps[last_stamped])) last_stamped--
    return 1
}
function keep(text,    time) {
    if (text ~ /^[{]"log":"/) {
        time = stamp_of(substr(text, length(text) - 40))
        text = substr(text, 9); sub(/(\\r)?(\\n)?","stream":.*/, "", text)
        gsub(/\\"/, "\"", text); gsub(/\\u001b\[[0-9;]*m/, "", text); gsub(/\\t|\\u00../, " ", text)
        stamp_of(text); has_zone = 1
    } else time = stamp_of(text)
    if (is_forged(text)) return
    kept[++kept_lines] = substr(unstamped, 1, 2000); stamps[kept_lines] = time; zoned[kept_lines] = has_zone; places[kept_lines] = place
    if (time) last_stamped = kept_lines
}
# A program may have another zone than its machine. The last line of a file was written when the file was, which shows it.
function find_zone(    ahead, rounded) {
    ahead = stamps[last_stamped] - written; rounded = 900 * int((ahead + 90450) / 900) - 90000
    return !zoned[last_stamped] && is_within(ahead - rounded, 10) && is_within(rounded, 50400) ? rounded : local_zone
}
# What a server's child prints has no time, and comes before the line of the request that it has failed.
function date_by_requests(    i, n) {
    for (i = 2; i <= kept_lines; i++) if (stamps[i] && !stamps[i - 1] && is_request(kept[i]) && status >= 500) {
        for (n = i - 1; n && n > i - 100 && !stamps[n] && !((n + 1) in piece_begins); n--) { stamps[n] = stamps[i]; zoned[n] = zoned[i] }
    }
}
function end_file(    i, time, has_passed_patch) {
    date_by_requests(); lacks_times = !last_stamped
    if (last_stamped && !(family in zones)) zones[family] = find_zone()
    if (kept_lines && !last_stamped && written >= since && old_size == "-") print "unread\tundated\t" family
    else for (i = 1; i <= kept_lines; i++) {
        if (stamps[i]) time = stamps[i] - (zoned[i] ? 0 : zones[family])
        else if (!last_stamped) time = written >= began && places[i] < old_size + 0 ? began - 1 : written
        else if (i in piece_begins) time = 0
        if (time >= since && time <= written) has_passed_patch = 1
        if (quotes_visitors && has_passed_patch && time < began) continue
        if (form == "syslog") see_syslog(time, kept[i]); else see(time, kept[i])
    }
    kept_lines = last_stamped = place = is_cut = lacks_times = quotes_visitors = forged_bytes = in_header = mail_run = 0; split("", piece_begins); split("", days)
}

$1 == mark {
    split($0, header, "\t")
    if ($2 == "piece") { place = $3; is_cut = place > 0; piece_begins[kept_lines + 1] = 1 }
    else if ($2 == "program") { if (!($3 in service_of)) service_of[$3] = $4 }
    else if ($2 == "timer") is_job[$3] = 1
    else if ($2 == "unread" || $2 == "partial") print substr($0, length(mark) + 2)
    else {
        end_file(); file_number++
        form = $2; owner = header[3] == "-" ? "" : header[3]; family = header[4]; old_size = header[6]
        written = header[5] == "" ? now : header[5] + 0; log_name = form == "file" && family != owner ? family : ""
    }
    next
}
{
    line = $0
    if (index(line, "\033")) gsub(/\033\[[0-9;]*m/, "", line)
    sub(/\r$/, "", line); sub("^\357\273\277", "", line)
    if (is_cut) is_cut = 0
    else if (form == "cron_settings") see_cron_setting()
    else if (form == "crontab") see_crontab(line)
    else if (form == "mailbox") see_mailbox(line)
    else if (NF && form == "journal") see_journal(line)
    else if (NF) keep(line)
    place += length($0) + 1
}
