# Leave out the failures of strangers, count the events of each subject, and print the rows that reading.py reads.
function period_at(time) { return time < began ? "before" : "since" }
function is_known(n) { return (sources[n], clients[n]) in known }
function is_stranger(n) {
    if (users[n] != "" && sources[n] in names_users && !((sources[n], users[n]) in known_user)) return 1
    if (clients[n] == "" || is_known(n)) return 0
    return sources[n] in names_clients || (work_of[kinds[n]] == "logins" && clients[n] !~ /^((10|127|192.168|172.(1[6-9]|2.|3[01]))[.]|f[de]|::1)/)
}
# A refused login after which its user has logged in; or its client, if the line names no user.
function is_mistyped(n) {
    return work_of[kinds[n]] == "logins" && last_login[login_key(sources[n], users[n] != "" ? users[n] : clients[n])] > failure_at[n]
}
function is_new(n) { return !((kinds[n], "before") in errors) }
# For a request, the rule is its status, the kind its route, and the user its whole path.
function request_counts(n,    id, status, second) {
    id = failure_id[n]; status = rules[n]
    # Many clients send their password only when they are asked for it.
    if (status == 401 || status == 407) for (second = 0; second < 3; second++)
        if ((sources[n], kinds[n], clients[n], int(failure_at[n]) + second) in answered) return 0
    if ((status == 404 || status == 410) && !((sources[n], users[n]) in served)) return 0
    if ((id, clients[n]) in known) return 1
    if (status < 500) return 0
    # The days before are rotated away, so only the stored counts can judge.
    if (!lines[sources[n], "before"]) return !(id in is_group)
    return (is_known(n) && (!(id in is_group) || guesses[clients[n]] < 3)) || (!(id in is_group) && guesses[clients[n]] < 3 && (users[n] !~ /\?/ || (sources[n], users[n]) in served))
}
function counts(n) {
    if (rules[n] == "always") return 1
    if (rules[n] == "line") return failure_at[n] < began || !(is_stranger(n) || is_mistyped(n))
    if (rules[n] == "refusal") return !is_stranger(n) && (clients[n] != "" || is_new(n))
    return request_counts(n)
}
function count_failure(n, id,    at) {
    at = id SUBSEP period_at(failure_at[n]); subjects[id] = 1
    counted[++total] = at; counted_at[total] = failure_at[n]; sure[at] += certain[n]
    if (!bad[at]++ || failure_at[n] < first_bad[at]) first_bad[at] = failure_at[n]
    if (failure_at[n] > last_bad[at]) { last_bad[at] = failure_at[n]; quotes[at] = said[n] }
}
function count_successes(    n, id, at) {
    for (n = 1; n <= successes; n++) if ((id = success_id[n]) != "") {
        at = success_in[n] = id SUBSEP period_at(success_at[n]); subjects[id] = 1
        if (!good[at]++ || success_at[n] < first_good[at]) first_good[at] = success_at[n]
        if (success_at[n] > last_good[at]) last_good[at] = success_at[n]
    }
}

# Work in any words: the most frequent line of success that is overdue since the patch, unless it only has other words now.
function find_ceased(    id, at, from) {
    for (id in work_source) {
        at = id SUBSEP "before"; from = work_source[id]
        if (!good[at] && good[id, "since"] >= 3) is_reworded[from] = 1
        if (good[at] < 4 || good[id, "since"] || now - last_good[at] < 2 * (last_good[at] - first_good[at]) / good[at]) continue
        if (!(from in ceased) || good[at] > good[ceased[from], "before"]) ceased[from] = id
    }
}
# A new error takes its place if it has the same client or shares a word, or if the log had little else.
function replaces(n, id,    word, i, words) {
    if (!is_new(n) || errors[kinds[n], "since"] < 3 || sources[n] in is_reworded) return 0
    if ((clients[n] != "" && is_known(n)) || 3 * good[id, "before"] >= lines[sources[n], "before"]) return 1
    words = id; sub(/.*\t/, "", words)
    for (i = split(words, word, " "); i; i--) if (length(word[i]) > 3 && index(tolower(said[n]), word[i])) return 1
    return 0
}

function counts_of(at) {
    return sprintf("%d %d %d %d %d %d %.0f %.0f %.0f %.0f", good[at], bad[at], sure[at], streak[at], between[at], recovered[at],
        int(first_bad[at]), int(streak_began[at]), int(last_bad[at]), int(last_good[at]))
}
# The output is limited, so the rows that can show or end a symptom come first. 0 is for a row that nobody needs.
function rank_of(id,    part) {
    split(id, part, "\t")
    if (part[1] == "job" && part[2] != "" && !(part[2] in is_job)) return 0
    if (part[1] == "job" || part[1] == "process" || index(ENVIRON["FOLLOWED"], "\n" part[4] "\n")) return 1
    if (part[1] == "error_line") return bad[id, "before"] ? 5 : 3
    if (bad[id, "since"]) return id in worked ? 2 : 4
    return good[id, "before"] + good[id, "since"] >= 3 ? 6 : 0
}
function print_tally(id, rank,    part, row) {
    split(id, part, "\t")
    if (rank > 1 && ++rows[rank, part[2], part[3]] > (rank == 3 ? 12 : 40)) return
    if (size > 54000) { if (rank < 3) is_full = 1; return }
    if (id in examples) part[4] = kind_of(masked(examples[id]))
    row = "tally\t" part[1] "\t" part[2] "\t" part[3] "\t" substr(part[4], 1, 120) "\t" counts_of(id SUBSEP "before") "\t" counts_of(id SUBSEP "since")
    row = row "\t" (rank < 5 ? masked(quotes[id, "since"]) : ""); size += length(row) + 1
    print row
}
END {
    count_successes(); find_ceased()
    for (n = 1; n <= failures; n++) if (rules[n] ~ /^4/ && !(failure_id[n] in worked)) guesses[clients[n]]++
    for (n = 1; n <= failures; n++) if (counts(n)) {
        count_failure(n, failure_id[n])
        if (rules[n] == "line" && sources[n] in ceased && replaces(n, ceased[sources[n]])) count_failure(n, ceased[sources[n]])
    }
    for (n = 1; n <= total; n++) if (counted_at[n] > last_good[at = counted[n]]) {
        if (!streak[at]++ || counted_at[n] < streak_began[at]) streak_began[at] = counted_at[n]
    }
    for (n = 1; n <= successes; n++) if ((at = success_in[n]) in first_bad) {
        if (success_at[n] > last_bad[at]) recovered[at]++; else if (success_at[n] > first_bad[at]) between[at]++
    }
    for (id in is_read) if (size < 9000) { print "lines\t" id "\t" lines[id, "before"] + 0 "\t" lines[id, "since"] + 0; size += length(id) + 20 }
    for (id in subjects) subjects[id] = rank_of(id)
    # Of each rank the subjects with many failures come first.
    for (rank = 1; rank <= 6; rank++) for (few = 0; few < 2; few++)
        for (id in subjects) if (subjects[id] == rank && (bad[id, "since"] < 3) == few) print_tally(id, rank)
    if (is_full) print "unread\tfull\t"
    if (form == "end") print "now\t" now "\nend"
}
