# Leave out the failures of strangers, count the events of each subject, and print the rows that reading.py reads.
function period_at(time) { return time < began ? "before" : "since" }
function is_known(n) { return (sources[n], clients[n]) in known }
function is_public(address) { return address ~ /^[0-9a-f]/ && address !~ /^((10|127|192.168|172.(1[6-9]|2.|3[01]))[.]|f[de])/ }
function is_stranger(n) {
    if (users[n] != "" && sources[n] in names_users && !((sources[n], users[n]) in known_user)) return 1
    if (clients[n] == "" || is_known(n)) return 0
    return sources[n] in names_clients || (work_of[kinds[n]] == "logins" && is_public(clients[n]))
}
# A refused login after which its user has logged in; or its client, if the line names no user.
function is_mistyped(n) {
    return work_of[kinds[n]] == "logins" && last_login[login_key(sources[n], users[n] != "" ? users[n] : clients[n])] > failure_at[n]
}
function is_new(n) { return !((kinds[n], "before") in errors) }
# The days before have gone with a container or a rotation. The stored counts know their routes, but no clients or paths.
function counts_without_past(n, status,    is_scanner) {
    is_scanner = missed_routes[sources[n], clients[n]] >= 3
    if (failure_id[n] in is_group) return status >= 500 && !is_scanner
    if (status >= 500) return 1
    if (is_scanner) return 0
    if (status == 404 || status == 410) return kinds[n] == users[n]
    return status !~ /40[137]/ || !is_public(clients[n]) || (sources[n], clients[n]) in is_served
}
# For a request, the rule is its status, the kind its route, and the user its whole path.
function request_counts(n,    id, status, second) {
    id = failure_id[n]; status = rules[n]
    # Many clients send their password only when they are asked for it.
    if (status == 401 || status == 407) for (second = 0; second < 3; second++)
        if ((sources[n], kinds[n], clients[n], int(failure_at[n]) + second) in answered) return 0
    if (!lines[sources[n], "before"]) return counts_without_past(n, status)
    if ((status == 404 || status == 410) && !((sources[n], users[n]) in served)) return 0
    if ((id, clients[n]) in known) return 1
    if (status < 500) return 0
    return (is_known(n) && (!(id in is_group) || guesses[clients[n]] < 3)) || (!(id in is_group) && guesses[clients[n]] < 3 && (users[n] !~ /\?/ || (sources[n], users[n]) in served))
}
function counts(n) {
    if (rules[n] == "always") return 1
    if (rules[n] == "words") return !(int(failure_at[n]) in has_line_break || (int(failure_at[n]) + 1) in has_line_break)
    if (rules[n] == "line") return failure_at[n] < began || !(is_stranger(n) || is_mistyped(n))
    if (rules[n] == "refusal") return !is_stranger(n) && (clients[n] != "" || is_new(n))
    return request_counts(n)
}
# Of two results that have both repeated, the later one prevails, so that an old failure does not hide a new one.
function prevails(id, result,    old, enough) {
    old = prevailing[id]; enough = id ~ /^job/ ? 1 : 3
    if (with_result[id, result] < enough || with_result[id, old] < enough) return with_result[id, result] >= with_result[id, old]
    return failure_at[last_failure[id, result]] >= failure_at[last_failure[id, old]]
}
function count_failure(n, id,    at) {
    at = id SUBSEP period_at(failure_at[n]); subjects[id] = 1
    counted[++total] = at; counted_at[total] = failure_at[n]; sure[at] += certain[n]
    if (!bad[at]++ || failure_at[n] < first_bad[at]) first_bad[at] = failure_at[n]
    if (failure_at[n] > last_bad[at]) last_bad[at] = failure_at[n]
    if (failure_at[n] < began) return
    failure_of[id, bad[at]] = n
    if (failure_at[n] > failure_at[last_failure[id, results[n]]]) last_failure[id, results[n]] = n
    with_result[id, results[n]]++
    if (prevails(id, results[n])) prevailing[id] = results[n]
}
function count_successes(    n, id, at) {
    for (n = 1; n <= successes; n++) if ((id = success_id[n]) != "") {
        at = success_in[n] = id SUBSEP period_at(success_at[n]); subjects[id] = 1
        if (!good[at]++ || success_at[n] < first_good[at]) first_good[at] = success_at[n]
        if (success_at[n] > last_good[at]) last_good[at] = success_at[n]
    }
}

function counts_of(at) {
    return sprintf("%d %d %d %d %d %d %.0f %.0f %.0f %.0f", good[at], bad[at], sure[at], streak[at], between[at], recovered[at],
        int(first_bad[at]), int(streak_began[at]), int(last_bad[at]), int(last_good[at]))
}
# The output is limited, so the rows that can show or end a symptom come first. 0 is for a row that nobody needs.
function rank_of(id,    part) {
    split(id, part, "\t")
    # The requests and errors of a node follow its neighbours and its guests.
    if (is_node && part[1] != "job" && part[1] != "process") return 0
    if (part[1] == "job" && part[2] != "" && !(part[2] in is_job)) return 0
    if (part[1] == "job" || part[1] == "process" || index(ENVIRON["FOLLOWED"], "\n" part[4] "\n")) return 1
    if (part[1] == "error_line") return bad[id, "before"] ? 5 : 3
    if (bad[id, "since"]) return id in worked ? 2 : 4
    return good[id, "before"] + good[id, "since"] >= 3 ? 6 : 0
}
function print_tally(id, rank,    part, row, n) {
    split(id, part, "\t")
    if (rank > 1 && ++rows[rank, part[2], part[3]] > (rank == 3 ? 12 : 40)) return
    if (size > 54000) { if (rank < 3) is_full = 1; return }
    if (id in examples) part[4] = kind_of(masked(examples[id]))
    row = "tally\t" part[1] "\t" part[2] "\t" part[3] "\t" substr(part[4], 1, 120) "\t" counts_of(id SUBSEP "before") "\t" counts_of(id SUBSEP "since")
    n = rank < 5 ? last_failure[id, prevailing[id]] : 0
    row = row "\t" (n ? masked(said[n]) course_row(id, part[1], n) : "")
    # Errors have a limit of their own, so that they displace no subject.
    size += length(row) + 1
    if (n && (rank == 1 || bad[id, "since"] >= 3) && error_size < 30000) {
        error_size -= length(row); row = row error_rows(id, part[1], n); error_size += length(row)
    }
    print row
}
END {
    judge_cron(); count_successes(); weigh_errors()
    for (n = 1; n <= failures; n++) if (rules[n] ~ /^4/ && !(failure_id[n] in worked)) guesses[clients[n]]++
    for (n = 1; n <= failures; n++) if (counts(n)) count_failure(n, failure_id[n])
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
