# Turn lines into events: the successes and failures of jobs, processes and requests. tallies.awk counts them.
BEGIN {
    define(WORK, "logins", "login logon logged auth authentication authenticate authenticated authorized authorised password publickey credentials sasl connected")
    define(WORK, "deliveries", "delivered delivery deliver dsn rcpt lmtp lda")
    define(WORK, "queries", "query")
    define(WORK, "transfers", "upload uploaded download transfer")
    define(FILLER, 1, "info notice debug log warn warning error err for from the to of in as with")
    own_spans = split(own, span, " ")
}
# Return "before", "since", or nothing for a time that is too old, or within the patch or one of our own checks.
function period_of(time,    i) {
    for (i = 1; i < own_spans; i += 2) if (time >= span[i] + 0 && time <= span[i + 1] + 0) return ""
    if (time < began) return time >= oldest ? "before" : ""
    return time >= since && time < now + 300 ? "since" : ""
}
# The fraction keeps the order of the lines of one second.
function begin_event(time) { period = period_of(time); moment = time + ++sequence / 1e6; source = owner "\t" log_name; return period != "" }
function key(ability, subject) { return ability "\t" source "\t" subject }
function succeed(id) {
    success_id[++successes] = id; success_at[successes] = moment
    if (period == "before") worked[id]++
}
# Whether a failure counts is decided at the end, by the rule with this name in tallies.awk.
function fail(id, rule, text, is_certain) {
    failure_id[++failures] = id; failure_at[failures] = moment; rules[failures] = rule; said[failures] = text; certain[failures] = is_certain
    clients[failures] = client; users[failures] = user; kinds[failures] = kind; sources[failures] = source
}
function crash(text, is_fault,    id) {
    id = key("process", owner == "" ? log_name : owner)
    if (!crashed[id, int(moment), is_fault]++) fail(id, "always", text, is_fault)
}

# A message of systemd about a service. A failure while it is stopped is none, and a failed start is no crash.
function see_unit(time, unit, text,    state, is_fault) {
    if (unit ~ /^(nanny-|run-|user|systemd-coredump)|getty|wait-online/) return
    state = states[unit]
    if (text ~ /process exited/) { exits[unit] = text; return }
    states[unit] = text
    if (text ~ /^Finished/) is_job[unit] = 1
    if (text ~ /Failed with/ && exits[unit] != "") text = exits[unit] ", Failed with"
    delete exits[unit]
    owner = unit; sub(/@[0-9]+-[0-9a-f]*[.:].*/, "@.service", owner)
    if (!begin_event(time) || state ~ /^Stopping/) return
    sub(/^[^ ]+: /, "", text); is_fault = text ~ /SEGV|ABRT|BUS|\/ILL|FPE|SYS,|TRAP/
    if (text ~ /^(Deactivated succ|Succeeded)/ && owner == unit) succeed(key("job", unit))
    if (text !~ /Failed with/ || text ~ /\/TERM|status=143/) return
    sub(/, Failed with$/, "", text)
    if (unit in is_job) fail(key("job", owner), "always", text, 1)
    else if (is_fault || (owner == unit && state !~ /Failed|Deactivated|Succeeded/)) crash(text, is_fault)
}

# cron logs the start of a job, and at most its exit status or that it had output. Arguments may be secret.
function see_cron(text,    word, total, i, name, run) {
    source = "\t"
    if (sub(/^\([^ ]+\) CMD \((\[[0-9]+\])?/, "", text)) {
        gsub(/> *[^ ]+/, "", text); total = split(text, word, /[ ();]+/)
        for (i = 1; i <= total; i++) if (word[i] ~ /^\/[A-Za-z0-9._\/-]+$/ && !index(name, word[i]) && length(name) < 60) name = name " " word[i]
        if (name == "" && word[1] !~ /=/) name = " " word[1]
        succeed(key("job", "cron:" name)); runs[pid] = successes
        return
    }
    if (has(text, "#[0-9]+ failed")) run = runs[substr(found, 2) + 0]
    else if (text ~ /No MTA installed/) for (i = 1; i < 20 && !run; i++) run = runs[pid + i]
    if (!run || success_id[run] == "") return
    moment = success_at[run]; fail(success_id[run], "always", text, text ~ /failed/); success_id[run] = ""
}

# Many servers name the client only in the line before. Neither the answer of a name server nor a version is a client.
function find_client(text, time) {
    sub(/ is [0-9a-f.:]+$/, "", text)
    names_client = has(text, "[0-9]+[.][0-9]+[.][0-9]+[.][0-9]+") && substr(" " text, RSTART, 1) != "/"
    if (!names_client) names_client = text ~ /::|:[0-9a-f]+:[0-9a-f]+:[0-9a-f]+:/ && has(text, "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]:[0-9a-f]*:[0-9a-f]*:?[0-9a-f]*|::1")
    if (names_client) { last_client[source] = found; last_client_at[source] = time }
    client = is_within(time - last_client_at[source], 3) ? last_client[source] : ""
}

# A request counts for its route, and for all routes with the same first part, since some paths never come twice.
function see_request(text,    name, id, group, is_browser) {
    if (status ~ /301|308|408|409|412|416|423|429|444|499|501|505/) return
    name = route(path); id = key("request", method " " name); is_browser = index(text, "Mozilla/")
    group = key("request", method " " (has(name, "^/[^/]+/") ? found : "/") "...")
    # Behind a proxy all clients have one address.
    if (status < 400 && period == "before") known[source, client] = 1
    if (has(text, "\" \"[A-Za-z]+")) client = client found
    if (status < 400) {
        succeed(id); succeed(group); answered[source, name, client, int(moment)] = 1
        if (period == "before") known[id, client] = known[group, client] = known[source, client] = served[source, path] = 1
        return
    }
    # A restart ends the session of a browser that was left open.
    if (status ~ /40[13]/ && is_browser && name !~ /login|sign.?in/) return
    kind = name; user = path; text = method " " name " " status
    fail(id, status, text, status >= 500)
    if (status != 404 && status != 410) { fail(group, status, text, status >= 500); is_group[group] = 1 }
}

# The kind of a line is its first five words, without names and values.
function kind_of(text,    word, total, i, result, taken) {
    gsub(/\[[^]]*\]|"[^"]*"| '[^']*'|<[^>]*>|\([^)]*\)|=[^ ]*|[^ ]*[\/@][^ ]*| (for|user|as|from) [^ ]+/, " ", text)
    total = split(words_of(text), word, " ")
    for (i = 1; i <= total && taken < 5; i++) if (!(word[i] in FILLER)) result = result "" (taken++ ? " " : "") word[i]
    return result
}
# Lines that differ only in their numbers are classified once.
function classify(text, shape,    words, word, n, tone, work) {
    kind_by[shape] = kind_of(text)
    may_crash[shape] = tolower(text) ~ /sig|seg|core|panic|assert/
    user_by[shape] = has(text, "(user(name)?[= ]|(password|publickey) for |ted as )[<'\"]?[A-Za-z][A-Za-z._-]*") ? found : ""
    sub(/.*[ =<'"]/, "", user_by[shape])
    gsub(/\/[^ ]*|<[^>]*>/, " ", text); words = words_of(text); tone = tone_of(words)
    for (n = split(words, word, " "); n; n--) if (word[n] in WORK && work != "deliveries") work = WORK[word[n]]
    if (text ~ /^[^ ]+ (=>|==|[*][*]) [^ ]/) { work = "deliveries"; tone = text ~ /=>/ ? "good" : "bad" }
    if (text ~ /^(reply|cached|config) [^ ]+ is | query: /) { work = "queries"; if (text !~ /error is/) tone = "good" }
    if (tone == "plain" && words ~ / login user | logged in | client connected from /) tone = "good"
    if (tone == "good" && words ~ / (re)?(start|load)| (stop|shut|listen|init|checkpoint)/) tone = "plain"
    if (words ~ / no auth attempts | (statement|detail) | deprecat/ && text !~ /ERROR/) tone = "plain"
    tone_by[shape] = tone; work_by[shape] = work
}
function see_crash(text,    lower) {
    lower = tolower(text) " "
    # A stranger may choose any word as a user name or a path.
    if (lower ~ /(exit|exited|killed|terminated|died|got|caught|fatal|error:)[a-z ]* signal:? (4|6|7|8|11)[^0-9]/ && lower !~ /user |"|'/) crash(text, 1)
    else if (names_client || user != "") return 0
    else if (lower ~ /segfault|segmentation fault|core dumped|sig(segv|abrt|bus|ill)|exit signal (abort|bus|illegal)|^panic: |assertion `.* failed[.]/) crash(text, 1)
    else if (lower ~ /(worker|child|process) .*(signal 9|sigkill)/) crash(text, 0)
    else return 0
    return 1
}
# PAM and its server may write to different logs, so a login counts for the whole service.
function login_key(from, who) { if (from !~ /^\t/) sub(/\t.*/, "", from); return from SUBSEP who }
function note_login(who,    id) { id = login_key(source, who); if (who != "" && moment > last_login[id]) last_login[id] = moment }
function see_words(text,    shape, work) {
    if (text ~ /^ *[{]|msg=/ && (shape = field(" " text, "msg|message|event")) != "")
        text = field(" " text, "level|severity|lvl") " " shape " " field(text, "err|error")
    # The last file of a traceback may lead to the package.
    if (sub(/^ *File "/, "", text)) { sub(/".*/, "", text); frames[source] = text ~ /^\// ? text : ""; return }
    shape = text = substr(text, 1, 500); gsub(/[1-9][0-9A-Fa-f]*/, "1", shape)
    if (!(shape in tone_by)) classify(text, shape)
    kind = key("error_line", kind_by[shape]); user = user_by[shape]; work = work_by[shape]
    if (may_crash[shape] && see_crash(text)) return
    if (text ~ /exited: .*not expected|respawning /) { crash(text, 0); return }
    if (tone_by[shape] == "good") {
        if (work != "") succeed(key("request", work))
        if (work == "logins") { note_login(user); note_login(client) }
        # A name server may log a query before it knows the result. The names that were asked are private.
        if (work == "queries") asked[source, client, int(moment)] = text ~ / query: / ? successes : 0
        else { kind = key("work", kind_by[shape]); succeed(kind); examples[kind] = text; work_source[kind] = source }
        if (period == "before") { known[source, client] = known_user[source, user] = 1; if (user != "") names_users[source] = 1; if (client != "") names_clients[source] = 1 }
    } else if (tone_by[shape] == "bad") {
        if (work == "queries") success_id[asked[source, client, int(moment)]] = ""
        if (frames[source] != "" && text ~ /^ *[A-Za-z._]+(:|$)/) { text = substr(text, 1, 190) " in " frames[source]; frames[source] = "" }
        fail(kind, "line", text, 0); examples[kind] = text; errors[kind, period]++; work_of[kind] = work
        # One refusal may take several lines.
        if (!((source, work, int(moment)) in refusal)) refusal[source, work, int(moment)] = kind
        if (work != "" && refusal[source, work, int(moment)] == kind) fail(key("request", work), "refusal", text, 0)
    }
}

function see(time, text) {
    if (owner == "kernel") {
        # A node's kernel also logs the crashes in its containers.
        if (is_node || text !~ /segfault at|traps: / || !has(text, "[A-Za-z0-9._-]+\\[")) return
        owner = service_of[substr(found, 1, length(found) - 1)]
        if (owner == "") return
    }
    if (index(owner, "@")) sub(/@[0-9]+-[0-9a-f]*[.:].*/, "@.service", owner)
    if (!begin_event(time)) return
    if (text ~ /^\([^ ]+\) (CMD|error|info) \(/) { see_cron(text); return }
    if (!(owner in is_ignored)) is_ignored[owner] = owner ~ /\.scope$|^(systemd|user@|nanny-|qemu-g|fail2ban|crowdsec|CRON|su(do)?$)/
    if (is_ignored[owner] || index(text, "nanny-ops") || index(text, "nanny_ops")) return
    lines[source, period]++; is_read[source] = 1
    find_client(text, time)
    if (is_request(text)) see_request(text); else see_words(text)
}
