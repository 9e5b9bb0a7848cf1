# The meaning of one line of a log, for the watch and for the regression check. It knows forms and English words, and no
# program. Words are looked up in tables, since mawk and BusyBox try the alternatives of a pattern one by one.
function define(table, value, list,    word, n) { for (n = split(list, word, " "); n; n--) table[word[n]] = value }
BEGIN {
    define(TONE, "good", "ok success successful successfully succeeded accepted done complete completed finished stored saved sent")
    define(TONE, "good", "delivered processed handled served synced authenticated authorized authorised granted uploaded published")
    define(TONE, "warning", "warn warning wrn")
    define(TONE, "bad", "err error exception fatal crit critical emerg severe panic fail fails failed failing failure failures")
    define(TONE, "bad", "reject rejects rejected rejecting refuse refuses refused refusing denied declined forbidden unauthorized")
    define(TONE, "bad", "unauthorised invalid incorrect unsupported unable cannot defer deferred bounced servfail")
    define(AFTER_NOT, 1, "allowed permitted supported")
    define(METHOD, 1, "GET HEAD POST PUT PATCH DELETE PROPFIND PROPPATCH REPORT MKCOL MKCALENDAR MOVE COPY LOCK CONNECT")
}
function has(text, pattern) { if (!match(text, pattern)) return 0; found = substr(text, RSTART, RLENGTH); return 1 }

# Return the value of a field of JSON or logfmt.
function field(text, names) {
    if (!match(text, "[\" ](" names ")(\": ?|=)")) return ""
    text = substr(text, RSTART + RLENGTH)
    if (sub(/^\[?"/, "", text)) { gsub(/\\"/, "'", text); sub(/".*/, "", text) } else sub(/[ ,}].*/, "", text)
    return text
}

# Return whether a line tells of an answered HTTP request, and set "method", "path" and "status".
function is_request(text,    word, head) {
    if (match(text, /"[A-Z]+ \/[^ ]* HTTP\/[0-9.]+" [1-5][0-9][0-9]/)) {
        split(substr(text, RSTART + 1, RLENGTH - 1), word, " ")
        method = word[1]; path = word[2]; status = word[4] + 0
        return method in METHOD
    }
    do {
        if (!match(text, /[A-Z][A-Z][A-Z]+/)) return 0
        method = substr(text, RSTART, RLENGTH); head = head substr(text, 1, RSTART + RLENGTH - 1); text = substr(text, RSTART + RLENGTH)
    } while (!(method in METHOD))
    if (head ~ /request: "[A-Z]+$/) return 0
    path = field(head text, "uri|url|path|request_uri|RequestPath")
    status = field(head text, "status|status_code|statusCode|DownstreamStatus|code") + 0
    if (path == "") {
        if (!has(text, "[ '\"](https?:)?/[^ '\"]*|^ [^ ]+:443")) return 0
        # A scheme and a host of any length may come first, as in the log of Nginx Proxy Manager.
        if (text ~ /^ https? [^ ]+ "\// && head ~ / [1-5][0-9][0-9] - [A-Z]+$/) status = substr(head, length(head) - length(method) - 5, 3) + 0
        if (RSTART > 30 && split(substr(text, 1, RSTART - 1), word, " ") > 2) return 0
        path = substr(found, 2); text = substr(text, RSTART + RLENGTH)
    }
    gsub(/\\/, "", path); sub(/^(https?:\/\/)?[^\/]*\/?/, "/", path)
    if (!status) {
        gsub(/[0-9]+ (bytes|ms)/, "", text); sub(/.*TCP_[A-Z_]+\//, "", head)
        text = text " " head " "; gsub(/[(),]/, " ", text)
        if (has(text, " [2-5][0-9][0-9] ")) status = found + 0
    }
    return status >= 100 && status < 600
}

# Return the first four parts of a path, with a star for each that may be an ID or a token.
function route(text,    part, total, i, result) {
    sub(/[?#;].*/, "", text)
    if (text in routes) return routes[text]
    total = split(text, part, "/")
    for (i = 2; i <= total && i <= 5; i++) {
        if (part[i] !~ /^v[0-9]$/ && (part[i] ~ /[^A-Za-z._-]|[A-Z].*[A-Z]/ || length(part[i]) > 19)) part[i] = "*"
        result = result "/" part[i]
    }
    return routes[text] = result "" (total > 5 ? "/*" : "")
}

# Return the words of a line in lower case, between blanks, without those that have digits or say that nothing has failed.
function words_of(text) {
    text = " " tolower(text) " "
    if (text ~ /err|fail|warn|reject/)
        gsub(/ (0|no|without) (error|fail|warn|reject)[a-z]*|(err|fail|warn|reject)[a-z]*"?[=:] ?(0|null|<?nil|none|false|"")/, " ", text)
    gsub(/n't /, " not ", text); gsub(/[a-z]*[0-9][a-z0-9]*/, " ", text); gsub(/[^a-z]+/, " ", text)
    return text
}

# Return "bad", "good", "warning" or "plain" for the result of words_of.
function tone_of(text,    word, n, seen) {
    for (n = split(text, word, " "); n; n--) {
        if (word[n] in TONE) seen = seen TONE[word[n]]
        if (word[n - 1] == "not" && (word[n] in AFTER_NOT || (word[n] in TONE && TONE[word[n]] == "good"))) return "bad"
    }
    if (seen ~ /bad/ || (text ~ /error |exception | (could|ca) not | timed out / && text !~ / noerror /)) return "bad"
    if (seen ~ /good/) return "good"
    return seen != "" && text !~ /deprecat/ ? "warning" : "plain"
}

# Return a line up to the name of a secret. Of the rest, only a reason in the system's own words remains.
function without_secret(text,    head, name) {
    while (match(tolower(text), /(pass|pwd|secret|token|key|cookie|authorization|credential)[a-z_]*(["']? ?[=:]| ["'])|(bearer|basic|identified by|-password|-token) /)) {
        head = head substr(text, 1, RSTART + RLENGTH - 1); text = substr(text, RSTART + RLENGTH)
        name = head; sub(/.* /, "", name)
        if (name ~ /(Error|Exception):$/ || (name ~ /(^|["'(])\/[A-Za-z0-9._\/-]+["']?:$/ && text ~ /^ /)) continue
        if (text ~ /^[ "']*\/(etc|usr|var|opt|srv|run|root|home)\//) continue
        if (!match(tolower(text), /no such file or directory|permission denied|connection refused|timed out|no space left on device|no route to host/)) return head "*"
        return head "* " substr(text, RSTART, RLENGTH)
    }
    return head text
}
# Return a line with a star for each match of a pattern, or with the part of the match that is to be kept.
function starred(text, pattern, kept_part, star,    head, part) {
    while (match(text, pattern)) {
        head = head substr(text, 1, RSTART - 1); part = substr(text, RSTART, RLENGTH); text = substr(text, RSTART + RLENGTH)
        head = head "" (match(part, kept_part) ? substr(part, RSTART, RLENGTH) : star)
    }
    return head text
}
# Return a line without names of clients, query strings, whatever looks like a secret, and addresses beside loopback.
function masked(text,    word, result, upstream) {
    gsub(/[^ -~]/, " ", text); gsub(/\?[^ "']+/, "", text); gsub(/file:\/\//, "", text)
    text = starred(text, "://[^ \"']+", "^://((127[.][0-9.]+|localhost|.::1.)(:[0-9]+)?(/|$)|unix:[^:]+)", "://*")
    if (match(text, /, upstream: "[^"]*"/)) upstream = substr(text, RSTART, RLENGTH)
    if (sub(/, (referr?er|request): .*/, "", text)) text = text upstream
    text = starred(without_secret(text), "[^ <(=]+@[^ >),]+", "^[\"']?/[^@]*/@[^@]*$", "*")
    text = starred(text, "[A-Za-z0-9.-]+\\[[0-9a-f]*[.:][0-9a-f.:]+\\]", "\\[(127[.][0-9.]+|::1)\\]", "*")
    text = starred(text, "[0-9]+[.][0-9]+[.][0-9]+[.][0-9]+", "^127[.].*", "*")
    gsub(/(rhost|helo|client|session|r?user|username)=[^ ,]+/, "*", text); text = starred(text, "from [A-Za-z0-9-]+[.][A-Za-z0-9.-]+", "^from 127[.0-9]+$", "from *")
    while (match(text, /[A-Za-z0-9+:]+/)) {
        result = result substr(text, 1, RSTART - 1); word = substr(text, RSTART, RLENGTH); text = substr(text, RSTART + RLENGTH)
        if (word ~ /^::1(:[0-9]+)?:?$/) { result = result word; continue }
        if (word ~ /(^|:)[0-9a-fA-F]*::[0-9a-fA-F:]*$|:.*:.*:.*:.*:/ || (length(word) > 11 && word ~ /[0-9][A-Za-z]+[0-9]/) || length(word) > 31) word = "*"
        result = result word
    }
    result = result text; gsub(/  +/, " ", result); sub(/^[] :,-]+/, "", result)
    return length(result) > 300 ? substr(result, 1, 297) "..." : result
}
