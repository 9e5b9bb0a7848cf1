# The outcome of each run of a cron job. Its start proves nothing: only its exit status or its output can tell.

# Arguments may be secret, so a job is named by its paths.
function job_name(command,    word, total, i, name) {
    gsub(/> *[^ ]+/, "", command); total = split(command, word, /[ \t();]+/)
    for (i = 1; i <= total; i++) if (word[i] ~ /^\/[A-Za-z0-9._\/-]+$/ && !index(name, word[i]) && length(name) < 60) name = name " " word[i]
    return name == "" && word[1] !~ /=/ ? " " word[1] : name
}
# Return what identifies a job in a crontab, in the log and in the subject of a mail.
function job_of(who, command,    job) {
    job = command; sub(/[%\\].*/, "", job); gsub(/[ \t]|#011|\^I/, "", job); job = who " " substr(job, 1, 200)
    if (!(job in job_names)) {
        job_names[job] = job_name(command); recipient[job] = who
        hides_errors[job] = command ~ /2>>? *[^&> ]|&>|2>&-|>.*2>&1|2>&1 *[|]/
    }
    return job
}

function see_cron_setting(    level) {
    sub(/\r$/, "")
    if ($1 == "daemon" && NF > 1) {
        has_daemon = 1
        if ($2 ~ /crond$/) is_other_cron = 1
        else if (has($0, " -[a-z]*L ?[0-9]+")) { level = found; gsub(/[^0-9]/, "", level); logs_status = level % 8 >= 4; hides_starts = level % 2 == 0 }
    }
    if ($1 == "configured" && $2 > configured_at) configured_at = $2
    if ($1 == "sendmail") has_sendmail = 1
    if ($1 == "stuck") is_mail_stuck = 1
    if ($1 == "forward") is_forwarded[$2] = 1
    if ($1 == "alias" && sub(/:/, " ")) alias[$2] = $3 $4
    if ($1 == "postfix") has_postfix = 1
    if (/^postfix (relayhost|home_mailbox|mailbox_[ct][a-z]*|(virtual_alias|(recipient_)?canonical)_maps) *= *[^ ]|^postfix mydestination *= *$/) may_divert = 1
}
# The header of a crontab has its user in place of the owner, and "own" or "stock" in place of the file.
function see_crontab(text,    fields, who, job) {
    if (sub(/^[ \t]*MAILTO[ \t]*=/, "", text)) { gsub(/["' \t]/, "", text); mail_to[file_number] = text; return }
    if ($1 !~ /^[0-9*@]/) return
    fields = $1 ~ /^@/ ? 1 : 5; who = owner
    if (who == "") { fields++; who = $fields }
    while (fields--) sub(/^[ \t]*[^ \t]+[ \t]*/, "", text)
    job = job_of(who, text)
    if (file_number in mail_to) recipient[job] = mail_to[file_number]
    if (family == "own" && text !~ /run-parts.* \/etc\/(cron[.]|periodic)/) is_own_job[job] = 1
}

# One process of cron opens the session and reports the outcome, and its child logs the command.
function see_cron(time, text,    who, job) {
    if (has(text, "^ *\\([^ ]+\\) CMD \\((\\[[0-9]+\\] )?")) {
        text = substr(text, RLENGTH + 1); sub(/\)$/, "", text)
        if (found ~ /\[/) pid = substr(found, index(found, "[") + 1) + 0
        who = found; sub(/^ *\(/, "", who); sub(/\).*/, "", who)
        job = run_job[++runs] = job_of(who, text); run_at[runs] = time; run_by_pid[pid] = run_of[job, ++runs_of[job]] = runs
    } else if (text ~ /^pam_unix.* session opened/) session_at[pid] = time
    else if (text ~ /^pam_unix.* session closed/) delete session_at[pid]
    else if (text ~ /^\(CRON\) error/ && has(text, "#[0-9]+ failed")) {
        run_status[run_by_pid[substr(found, 2) + 0]] = text
        if (!has_daemon) logs_status = 1
    } else if (text ~ /^\(CRON\) info \(No MTA/) see_discarded(text)
}
function children_of(parent, child,    i, run, total) {
    for (i = parent + 1; i < parent + 60; i++) if (i in run_by_pid && (run = run_by_pid[i])) {
        if (!(parent in session_at) || is_within(run_at[run] - session_at[parent], 2)) child[++total] = run
    }
    return total + 0
}
# The line names no job, so it says nothing of jobs that have begun together.
function see_discarded(text,    child, n, total, run) {
    for (n = children_of(pid, child); n; n--) if (has_mailed_errors(run_job[child[n]])) { run = child[n]; is_unclear[run] = 1; total++ }
    if (total == 1) { run_output[run] = text; is_discarded[run] = 1; delete is_unclear[run] }
}
# The mail server's log shows mails that have gone elsewhere, or that were taken out of a mailbox.
function see_delivery(time, text) {
    if (text ~ /delivered to mailbox|T=mail_spool/) delivered_at[time] = 1
    else if (has(text, "orig_to=<[a-z0-9_-]+>")) is_forwarded[substr(found, 10, length(found) - 10)] = 1
}

function see_mailbox(text) {
    if (text ~ /^From /) {
        in_header = 1; mail_job = mail_route = ""; mail_run = mail_at = is_cron_mail = 0
    } else if (!place) is_mailbox_cut = 1
    else if (in_header) see_mail_header(text)
    else if (mail_run && NF) see_output(mail_run, substr(text, 1, 500))
}
function see_mail_header(text,    who) {
    if ($1 == "Received:" && mail_route == "") mail_route = text
    if ($1 == "Date:") mail_at = stamp_of(text)
    if ($1 == "X-Cron-Env:") is_cron_mail = 1
    if (sub(/^Subject: Cron <[^ ]+> /, "", text)) { who = substr($3, 2); sub(/@.*/, "", who); mail_job = job_of(who, text) }
    if (NF) return
    in_header = 0
    # The first Received is the local server's own, so no sender on the network can forge it.
    if (mail_route !~ /^Received: (by .*from userid|from [^ ]+ by [^ ]+ with local)/ || !mail_at) return
    if (!first_mail_at || mail_at < first_mail_at) first_mail_at = mail_at
    if (is_mailbox_cut && mail_at > mails_lost_until) mails_lost_until = mail_at
    is_mailbox_cut = 0
    if (!is_cron_mail || mail_job == "" || mail_at < oldest) return
    gets_mail[recipient[mail_job]] = 1
    if (mail_at < began) had_output[mail_job] = 1
    mail_run = run_before(mail_job, mail_at)
}
function run_before(job, time,    n, run, best) {
    for (n = runs_of[job]; n; n--) if (run_at[run = run_of[job, n]] <= time && (!best || run_at[run] > run_at[best])) best = run
    return best && !(best in run_output) && period_at(run_at[best]) == period_at(time) ? best : 0
}
# Only errors are quoted, since other output may be private. The first two and the last are kept.
function see_output(run, text,    shape) {
    run_output[run] = ""
    if (is_frame(text)) return
    shape = shape_of(text)
    if (tone_by[shape] != "bad" && !has_reason[shape]) return
    if (run_at[run] < began) had_error[run_job[run], kind_by[shape]] = 1
    else if (!((run_job[run], kind_by[shape]) in had_error)) has_new_error[run] = 1
    if (run_errors[run] < 3) run_errors[run]++
    run_error[run, run_errors[run]] = with_frame(text)
}

function has_mailed_errors(job) { return !hides_errors[job] && recipient[job] != "" }
function shows_output(job,    who, hops) {
    if (!has_mailed_errors(job) || is_other_cron) return 0
    if (!has_sendmail) return 1
    for (who = recipient[job]; who in alias && !(who in is_forwarded) && hops++ < 5; ) who = alias[who]
    if (who ~ /[@|\/,]/ || who in is_forwarded || is_mail_stuck) return 0
    return recipient[job] in gets_mail || (has_postfix && !may_divert)
}
# Return "good", "bad", or nothing if the outcome is unknown.
function outcome_of(run, job) {
    if (run in run_status) return "bad"
    if (logs_status && run_at[run] >= configured_at) return run in has_new_error && was_silent[job] ? "bad" : "good"
    if (run_errors[run]) return "bad"
    if (run in is_discarded) return was_silent[job] ? "bad" : ""
    if (run in run_output) {
        if (job in had_output) return hides_errors[job] ? "" : "good"
        return was_silent[job] ? "bad" : ""
    }
    return is_silent(run) ? "good" : ""
}
function is_silent(run) { return !(run in run_output || run in is_unclear) && run_at[run] > mails_lost_until && shows_output(run_job[run]) }
function judge_cron(    time, parent, child, n, run, job, outcome, id) {
    for (time in delivered_at) if ((!first_mail_at || time + 2 < first_mail_at) && time + 0 > mails_lost_until) mails_lost_until = time + 0
    for (parent in session_at) for (n = children_of(parent, child); n; n--) may_still_run[child[n]] = 1
    for (run = 1; run <= runs; run++) if (run_at[run] < began && is_silent(run)) was_silent[run_job[run]] = 1
    owner = log_name = ""
    for (run = 1; run <= runs; run++) if (begin_event(run_at[run])) {
        job = run_job[run]; outcome = outcome_of(run, job); id = key("job", "cron:" job_names[job])
        if (moment > judged_at[job]) { judged_at[job] = moment; is_unknown[job] = outcome == "" }
        if (outcome == "good" && !(run in may_still_run)) succeed(id)
        if (outcome != "bad") continue
        fail(id, "always", run in run_status ? run_status[run] : run_output[run], run in run_status || run_errors[run])
        failed_run[failures] = run
    }
    for (job in is_own_job) if (has_daemon && (hides_starts || (!logs_status && (!shows_output(job) || is_unknown[job])))) {
        if (++unwatched <= 50) print "unwatched\t" substr(job_names[job], 2, 120)
    }
}
