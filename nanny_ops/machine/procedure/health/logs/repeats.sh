# shellcheck shell=sh disable=SC2016,SC2154
# Print the kinds of lines that repeat in each log, and the logs that show mail or uploads from outside.
# repeats.py reads the rows. Follows log_files.sh and logs/vocabulary.awk.
#
# The kind of a request is its method and path, and that of another line its first four words; neither has digits. Only
# a checksum of it is printed. A line's tone is "bad", "good" or "plain".
repeats_reader='
    function checksum(text,    i, sum) {
        for (i = 1; i <= length(text); i++) sum = (37 * sum + index("abcdefghijklmnopqrstuvwxyz /", substr(text, i, 1))) % 999999937
        return sprintf("%.0f", sum)
    }
    function is_from_outside(text) {
        # Containers mostly talk to each other, so their line must name an address that is not of a bridge.
        if (source ~ /^container:/) { gsub(/172\.[0-9.]+/, "", text); if (text !~ /[0-9]\.[0-9]+\.[0-9]+\.[0-9]/) return 0 }
        return text !~ /(^|[^0-9.])127\.0\.[0-9]+\.[0-9]|(^|[^0-9a-f])::1([^0-9a-f]|$)/
    }
    function read_request(text,    asked) {
        if (!is_request(line)) return 0
        sub(/\?.*/, "", path); path = tolower(path); gsub(/[a-f-]*[0-9][0-9a-f-]*/, "", path)
        form = "request"; kind = tolower(method) " " substr(path, 1, 80); tone = status >= 400 ? "bad" : "good"
        # Many clients send their password only when they are asked for it, and that question is no refusal.
        asked = source "\trequest\tbad\t" kind
        if (status < 400 && last_status[asked] == 401 && asked in count && clock[source] - at[asked, count[asked]] <= 3 && !--count[asked]) delete count[asked]
        last_status[asked] = status
        if (status < 400 && method ~ /^(POST|PUT|PATCH|DELETE)$/ && is_from_outside(text)) intake[source "\tweb"] = clock[source]
        # The check asks the front page itself, and knows better what may change there.
        if (status == 429 || (kind ~ /^(get|head) \/$/ && (status == 401 || text !~ /" "/))) kind = ""
        # A restart ends the session of a browser that was left open.
        if ((status == 401 || status == 403) && text ~ /"mozilla\//) kind = ""
        return 1
    }
    function read_words(text,    words) {
        if (text ~ /[0-9a-z]: client=| <= .* h=/ && is_from_outside(text)) intake[source "\tmail"] = clock[source]
        text = words_of(text)
        sub(/^ +((mon|tue|wed|thu|fri|sat|sun) )?((jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec) )?/, " ", text)
        tone = tone_of(text)
        if (tone == "warning") tone = "bad"
        sub(/^( (time|timestamp|ts|level|info|msg|message))+ /, " ", text)
        split(text, words, " ")
        form = "line"; kind = words[1] == "" ? "" : substr(words[1] " " words[2] " " words[3] " " words[4], 1, 80)
    }
    # The median of the last gaps, so that a restart or a rollback does not count as the rhythm.
    function period(id,    gaps, total, i, j, gap) {
        for (i = count[id]; i > 1 && total < 7; i--) {
            gap = at[id, i] - at[id, i - 1]
            for (j = ++total; j > 1 && gaps[j - 1] > gap; j--) gaps[j] = gaps[j - 1]
            gaps[j] = gap
        }
        return gaps[int((total + 1) / 2)] + 0
    }
    function print_kinds(wanted_tone,    id, part, shift, last, row) {
        for (id in count) {
            split(id, part, "\t"); shift = ends[part[1]] - clock[part[1]]; last = at[id, count[id]] + shift
            if (id in printed || (last < now - 200 && part[3] != "bad")) continue
            if (wanted_tone == "" ? !index(" " habits " ", " " checksum(part[4]) " ") : part[3] != wanted_tone || count[id] < 2) continue
            row = sprintf("repeats\t%s\t%s\t%s\t%s\t%d\t%.0f\t%.0f\t%d\t%s", part[1], part[2], part[3], checksum(part[4]),
                count[id], at[id, 1] + shift, last, period(id), habits != "" && last >= now - 200 ? substr(masked(said[id]), 1, 200) : "")
            if (wanted_tone != "" && (size > 6000 || ++rows[part[1], wanted_tone] > 12)) continue
            size += length(row); printed[id] = 1
            if (size < 7000) print row
        }
    }
    /^file\t/ { split($0, part, "\t"); file = part[3]; ends[file] = part[2]; next }
    {
        source = file; line = substr($0, 2, 600)
        if (file == "") {
            source = $5; sub(/(\[[0-9]+\])?:$/, "", source); line = substr($0, index($0, $5) + length($5) + 1, 600)
            if (source !~ /^[A-Za-z0-9:_.@-]+$/ || source ~ /\.scope$|^(kernel|ssh|cron|systemd-|user@|nanny-|qemu-g|pve|fail2ban|crowdsec)/) next
        }
        # A file has its own time zone, so only the differences between its times are used.
        if (!match(substr($0, 1, 120), /[^0-9][0-2][0-9]:[0-5][0-9]:[0-5][0-9]([^0-9:]|:? |$)/)) next
        second = 3600 * substr($0, RSTART + 1, 2) + 60 * substr($0, RSTART + 4, 2) + substr($0, RSTART + 7, 2)
        clock[source] += (second - previous[source] + 86460) % 86400 - 60; previous[source] = second
        if (file == "") ends[source] = now + 60 - (now + 60 - second) % 86400
        text = tolower(line)
        if (text ~ /nanny-ops/) next
        if (!read_request(text)) read_words(text)
        # A new image may change all other lines.
        if (kind == "" || (source ~ /^container:/ && form != "request")) next
        id = source "\t" form "\t" tone "\t" kind
        if (!(id in count) || clock[source] - at[id, count[id]] > 1) { count[id]++; at[id, count[id]] = clock[source] }
        if (tone == "bad") said[id] = line
    }
    END {
        print_kinds(""); print_kinds("bad"); print_kinds("good")
        if (habits == "") print_kinds("plain")
        for (id in intake) {
            split(id, part, "\t")
            if (intake[id] + ends[part[1]] - clock[part[1]] > now - 900 && ++ways <= 8) print "intake\t" id
        }
    }'
recent_journal() {
    log_of_all $(($(date +%s) - 3600)) 3000
}
# Print their lines in the form of the journal.
recent_containers() (
    docker_runs || exit 0
    end=$(($(date +%s) + 8))
    for name in $(timeout 5 docker ps --format '{{.Names}}' | grep -x '[A-Za-z0-9_.-]*' | sort | head -n 40); do
        [ "$(date +%s)" -lt $end ] || break
        timeout 3 docker logs -t --since 15m --tail 200 "$name" 2>&1 | cut -c 1-700 | sed -n "s/^[0-9-]*T\([0-9:]*\)[.0-9]*Z/- - \1 UTC container:$name:/p"
    done
)
recent_files() {
    { watched_files -name '*access*log' -mmin -15; log_files -mmin -15 ! -name dpkg.log ! -path '*/apt/*'; } | head -n 20
}
repeats() { # the checksums of the kinds that are printed in any case
    {
        # The blank before each line keeps a log from forging the row that begins a file.
        { recent_journal; recent_containers; } | sed 's/^/ /'
        recent_files | while read -r file; do
            stat -c 'file	%Y	%n' "$file" && tail -c 60000 "$file" | tr -d '\0' | sed 's/^/ /'
            echo
        done
    } | awk -v now="$(date +%s)" -v habits="$*" "$vocabulary$repeats_reader"
}
