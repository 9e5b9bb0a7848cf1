# Choose the log files, find the service of each, and divide the bytes that a look may read among them.
# Reads "service NAME", "open SERVICE PATH", "size BYTES PATH" and, the newest first, "file TIME BYTES PATH".
function rest(fields,    text) { text = $0; while (fields--) sub(/^[^ ]+ /, "", text); return text }
# Return the name that a file shares with its older copies.
function family_of(path,    name) {
    sub(/\.(gz|xz|bz2|zst)$/, "", path); sub(/\.([0-9]+|old)$/, "", path)
    if (path !~ /-json\.log$/ && match(path, /[^\/]*$/)) {
        name = substr(path, RSTART); path = substr(path, 1, RSTART - 1)
        sub(/[-._]?20[0-9][0-9]-?[01][0-9]-?[0-3][0-9][-_T0-9]*/, "", name)
    }
    return path name
}
function owner_of(path,    i, stem, whole, at, best, name) {
    if (path in writer) return writer[path]
    path = tolower(substr(path, length(root) + 1)); sub(/^\/var\/log/, "", path); name = "-"
    for (i = 1; i <= services; i++) {
        stem = tolower(service[i]); sub(/[^a-z].*/, "", stem); at = index(path, "/" stem)
        # Of shop-web and shop-worker, only the first has shop-web.log, also while it is down.
        whole = tolower(service[i]); sub(/[@.].*/, "", whole)
        if (index(whole, stem "-") && substr(path, at + 1 + length(stem), 1) == "-" && !index(path, "/" whole)) continue
        if (length(stem) > 2 && at && (!best || at < best)) { best = at; name = service[i] }
    }
    return name
}
function is_syslog(path) {
    if (owner_of(path) ~ /^container:/) return 0
    return path ~ /\/var\/log\/(syslog|messages|secure|maillog|cron|(auth|mail|daemon|cron|kern|user)\.[a-z]+)$/ || owner_of(path) ~ /syslog/
}
# Of a large file: its end, and up to six pieces at growing distances from it, which reach both the last hours and the days before.
# BusyBox may be built without powers, so the factor is found by trying.
function pieces(blocks, share,    last, size, step, distance, i, at, free, text) {
    last = int(share / 2) + 1; size = int(share / 12) + 1; distance = blocks
    for (step = 1; last * step * step * step * step * step * step < blocks; ) step += 0.01
    for (i = 0; i < 6; i++) {
        at = int(blocks - distance); distance /= step
        if ((share > 30 || i % 3 == 0) && at >= free && at + size <= blocks - last) { text = text at ":" size " "; free = at + size }
    }
    at = blocks - last
    return text at ":" last
}
$1 == "service" { service[++services] = $2 }
$1 == "open" { writer[family_of(rest(2))] = $2 }
$1 == "size" { old_size[rest(2)] = $2 }
$1 == "file" && !seen[path = rest(3)]++ {
    family = family_of(path)
    if (path ~ /\t/ || family ~ /\/(journal|apt|installer|unattended-upgrades|sysstat|atop|audit|tasks|nanny-[a-z]*)\/[^\/]*$/) next
    if (family ~ /\/((dpkg|apk|dnf[.a-z]*|alternatives|bootstrap|fontconfig|fail2ban|cloud-init.*|tc|ddl_recovery|[0-9]+)\.log|(last|fail|tally|aria_)log|[bw]tmp.*|dmesg|debug|.*-bin)$|\.(journal~?|db|index|zip)$/) next
    if (is_syslog(family) && (syslog == "none" || (syslog == "main" && family !~ /\/(syslog|auth.log)$/))) next
    if (!copies[family]++ && ++families > 60) is_left[family] = 1
    if (family in is_left) { if (families == 61) print "left"; next }
    if (copies[family] > 8 || (copies[family] > 2 && files > 100)) { is_partial[family] = 1; next }
    paths[++files] = path; times[files] = $2; sizes[files] = $3; names[files] = family; weights[files] = copies[family] == 1 ? 4 : 1
    wanted[files] = int($3 * (path ~ /\.(gz|xz|bz2|zst)$/ ? 20 : 1) / 4096) + 1
}
END {
    for (level = budget; level > 2; level = int(level * 0.8)) {
        sum = 0
        for (n = 1; n <= files; n++) sum += wanted[n] < level * weights[n] ? wanted[n] : level * weights[n]
        if (sum <= budget) break
    }
    for (n = 1; n <= files; n++) {
        name = substr(names[n], length(root) + 1); share = level * weights[n]; owner = owner_of(names[n]); path = paths[n]
        # These names outlast the container.
        if (owner ~ /^container:/) { if (name ~ /-json\.log$/) name = owner; else sub(/^\/proc\/[0-9]+\/root/, owner ":", name) }
        form = is_syslog(names[n]) ? "syslog" : "file"
        old = path in old_size && old_size[path] <= sizes[n] ? old_size[path] : "-"
        is_large = wanted[n] > share
        plan = is_large && path !~ /\.(gz|xz|bz2|zst)$/ ? pieces(wanted[n], share) : "0:" share
        print form "\t" owner "\t" name "\t" times[n] "\t" old "\t" (is_large || names[n] in is_partial) "\t" plan "\t" path
    }
}
