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
function begin_event(time) {
    period = period_of(time); moment = time + ++sequence / 1e6; source = owner "\t" log_name; service = owner
    # Without an owner, the logs of one folder are taken for those of one service.
    if (service == "" && (service = log_name) !~ /^\/var\/log\/[^\/]*$/) sub(/[^\/]*$/, "", service)
    return period != ""
}
function key(ability, subject) { return ability "\t" source "\t" subject }
function succeed(id) {
    success_id[++successes] = id; success_at[successes] = moment
    if (period == "before") worked[id]++
}
# Whether a failure counts is decided at the end, by the rule with this name in tallies.awk.
function fail(id, rule, text, is_certain, result) {
    failure_id[++failures] = id; failure_at[failures] = moment; rules[failures] = rule; said[failures] = text; certain[failures] = is_certain
    clients[failures] = client; users[failures] = user; kinds[failures] = kind; sources[failures] = source
    services[failures] = service; results[failures] = result ""
}
# Only systemd gives a result; any other crash is known from words in a log.
function crash(text, is_fault, result,    id) {
    id = key("process", owner == "" ? log_name : owner)
    if (!crashed[id, int(moment), is_fault]++) fail(id, result == "" ? "words" : "always", text, is_fault, result)
}

# A message of systemd about a service. A failure while it is stopped is none, and a failed start is no crash.
function see_unit(time, unit, text,    state, is_fault, result) {
    if (unit ~ /^(nanny-|run-|user|systemd-coredump)|getty|wait-online/) return
    state = states[unit]
    if (text ~ /process exited/) { exits[unit] = text; return }
    states[unit] = text
    if (text ~ /^Finished/) is_job[unit] = 1
    if (has(text, "Failed with result '[a-z-]+")) result = substr(found, 21)
    if (result ~ /signal|core-dump/ && has(exits[unit], "/[A-Z]+")) result = "signal " substr(found, 2)
    if (text ~ /Failed with/ && exits[unit] != "") text = exits[unit] ", Failed with"
    delete exits[unit]
    owner = unit; sub(/@[0-9]+-[0-9a-f]*[.:].*/, "@.service", owner)
    if (!begin_event(time) || state ~ /^Stopping/) return
    if (text ~ /^Stopping/ && unit ~ /[.]service$/) note_restart("", 10)
    if (text ~ /^Started/ && owner == unit && !(unit in is_job)) note_restart(service, 5)
    sub(/^[^ ]+: /, "", text); is_fault = text ~ /SEGV|ABRT|BUS|\/ILL|FPE|SYS,|TRAP/
    if (text ~ /^(Deactivated succ|Succeeded)/ && owner == unit) succeed(key("job", unit))
    if (text !~ /Failed with/ || (text ~ /\/TERM|status=143/ && result !~ /timeout|oom-kill/)) return
    sub(/, Failed with$/, "", text)
    if (unit in is_job) fail(key("job", owner), "always", text, 1, result)
    else if (is_fault || (owner == unit && state !~ /Failed|Deactivated|Succeeded/)) crash(text, is_fault, result)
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
    visits[service, int(moment)]++
    if (path ~ /%0[Aa]/) has_line_break[int(moment)] = 1
    if (is_node || status ~ /301|308|408|409|412|416|423|429|444|499|501|505/) return
    name = route(path); id = key("request", method " " name); is_browser = index(text, "Mozilla/")
    group = key("request", method " " (has(name, "^/[^/]+/") ? found : "/") "...")
    # Behind a proxy all clients have one address.
    if (status < 400 && period == "before") known[source, client] = 1
    if (has(text, "\" \"[A-Za-z]+")) client = client found
    if (status < 400) {
        succeed(id); succeed(group); answered[source, name, client, int(moment)] = is_served[source, client] = 1
        if (period == "before") known[id, client] = known[group, client] = known[source, client] = served[source, path] = 1
        return
    }
    # A restart ends the session of a browser that was left open.
    if (status ~ /40[13]/ && is_browser && name !~ /login|sign.?in/) return
    kind = name; user = path; text = method " " name " " status
    if (status >= 500 && period == "since") { fails_route[service, name] = 1; if (++failed_requests[source, int(moment)] > server_errors[int(moment)]) server_errors[int(moment)]++ }
    if (status == 404 && !has_missed[source, client, name]++) missed_routes[source, client]++
    fail(id, status, text, status >= 500, status)
    if (status != 404 && status != 410) { fail(group, status, text, status >= 500, status); is_group[group] = 1 }
}

# The kind of a line is its first five words, without names and values.
function kind_of(text,    word, total, i, result, taken) {
    gsub(/\[[^]]*\]|"[^"]*"| '[^']*'|<[^>]*>|\([^)]*\)|=[^ ]*|[^ ]*[\/@][^ ]*| (for|user|as|from) [^ ]+/, " ", text)
    total = split(words_of(text), word, " ")
    for (i = 1; i <= total && taken < 5; i++) if (!(word[i] in FILLER)) result = result "" (taken++ ? " " : "") word[i]
    return result
}
# What any visitor can cause. decisive_line.py knows such lines too, but only masked ones leave the target.
function is_stray_line(text) {
    if (text ~ /SSL_(do_handshake|read)/) return text !~ /upstream/
    if (text ~ /(open|stat)\(\) ".*" failed \((2|20|36): |" is not found \(/) return text ~ /client: / || length(text) >= 500
    if (text ~ /script .* not found or unable|File does not exist: |Primary script unknown|invalid URI path/) return 1
    if (text ~ /directory index of|Cannot serve directory|forbidden by rule|denied by server configuration/) return 1
    return text ~ /[Ii]nvalid user .* port |kex_exchange_identification|banner exchange: /
}
# Lines that differ only in their numbers are classified once.
function shape_of(text,    shape) {
    shape = text; gsub(/[1-9][0-9A-Fa-f]*/, "1", shape)
    if (!(shape in tone_by)) classify(text, shape)
    return shape
}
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
    if (words ~ / (unrecognized option|command not found|undefined symbol|no space left) /) tone = "bad"
    if (tone != "good") has_reason[shape] = words ~ / (no such|not found|unrecognized|undefined|unknown option|no module|out of memory|too many|unreachable|no route|read only file) /
    tells_restart[shape] = words ~ / (shutting down|sigterm|administrator command|starting up|listening (on|at)|resuming normal) /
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
# The last file of a traceback may lead to the package. The line after a frame is source code, whatever words it has.
function is_frame(text,    is_source) {
    is_source = follows_frame[source]; follows_frame[source] = sub(/^ *File "/, "", text)
    if (!follows_frame[source]) return is_source && text !~ /^ *[A-Za-z][A-Za-z0-9._]*(:|$)/
    sub(/".*/, "", text); frames[source] = text ~ /^\// ? text : ""
    return 1
}
function with_frame(text) {
    if (frames[source] != "" && text ~ /^ *[A-Za-z._]+(:|$)/) { text = substr(text, 1, 190) " in " frames[source]; frames[source] = "" }
    return text
}
# Signs of a further visit within one second: a traceback or statement of its own, a connection, or another port.
function count_visit(text, is_error,    second) {
    second = int(moment)
    if (text ~ /^ *(During handling of|The above exception)/) visits[service, second]--
    else if (text ~ /^ *Traceback |STATEMENT: /) visits[service, second]++
    else if (names_client && !is_error) { if (++client_lines[kind, second] > visits[service, second]) visits[service, second]++ }
    else if (names_client && has(text, "[.][0-9]+(:| port )[0-9]+") && !has_port[kind, second, found]++) visits[kind, second]++
}
function see_words(text,    shape, work, is_error) {
    if (text ~ /^ *[{]|msg=/ && (shape = field(" " text, "msg|message|event")) != "")
        text = field(" " text, "level|severity|lvl") " " shape " " field(text, "err|error")
    if (is_frame(text)) return
    text = substr(text, 1, 500); shape = shape_of(text); is_error = tone_by[shape] == "bad" || has_reason[shape]
    kind = key("error_line", kind_by[shape]); user = user_by[shape]; work = work_by[shape]
    if (is_error && is_stray_line(text)) { note_error(text, 1); return }
    if (tells_restart[shape]) note_restart(service, 5)
    if (period == "since") count_visit(text, is_error)
    if (lacks_times) is_undated[kind] = 1
    if (text ~ /^ *(During handling of|The above exception|raise [A-Za-z._]+\(|at [^ ]+ ?\()/) return
    if (is_error) note_error(text = with_frame(text), 0)
    if (may_crash[shape] && see_crash(text)) return
    if (text ~ /exited: .*not expected|respawning /) { crash(text, 0); return }
    if (tone_by[shape] == "good") {
        if (work != "") succeed(key("request", work))
        if (work == "logins") { note_login(user); note_login(client) }
        # A name server may log a query before it knows the result. The names that were asked are private.
        if (work == "queries") asked[source, client, int(moment)] = text ~ / query: / ? successes : 0
        if (period == "before") { known[source, client] = known_user[source, user] = 1; if (user != "") names_users[source] = 1; if (client != "") names_clients[source] = 1 }
    } else if (tone_by[shape] == "bad") {
        if (work == "queries") success_id[asked[source, client, int(moment)]] = ""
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
    if (owner ~ /^(postfix|exim)/) see_delivery(time, text)
    if (!begin_event(time)) return
    if (!(owner in is_ignored)) is_ignored[owner] = owner ~ /\.scope$|^(systemd|user@|nanny-|qemu-g|fail2ban|crowdsec|CRON|su(do)?$)/
    if (is_ignored[owner] || index(text, "nanny-ops") || index(text, "nanny_ops")) return
    lines[source, period]++; is_read[source] = 1
    find_client(text, time)
    if (is_request(text)) see_request(text); else see_words(text)
}
