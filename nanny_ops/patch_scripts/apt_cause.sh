# shellcheck shell=sh disable=SC2034,SC2154
# Find the cause of a failure in the output of apt-get or dpkg. It is near the line with "error": after it for dpkg, before
# it for package scripts and hooks. The summary at the end of apt-get does not name it.

# awk: a line without the server's address, credentials and extra blanks. A long one loses its middle, since the cause
# is at its start or at its end.
awk_words='function words(line) {
    gsub(/ *\[IP: [^]]*\]/, "", line); gsub(/:\/\/[^\/@ ]*@/, "://", line); gsub(/[ \t\r]+/, " ", line)
    sub(/^ /, "", line); sub(/[ .:]+$/, "", line)
    return length(line) > 450 ? substr(line, 1, 200) " ... " substr(line, length(line) - 244) : line
}
'

join() { # join lines with this separator
    awk -v between="$1" 'NR > 1 { printf "%s", between } { printf "%s", $0 }'
}

# Print one cause per line, the most specific first; or with "packages", the rows of failed_packages.
read_failures() { # causes or packages, files with output
    wanted_rows=$1 && shift
    awk -v wanted="$wanted_rows" "$awk_words"'
    function add(rank, text) { if (!(text in printed)) { printed[text] = ++count; found[rank] = found[rank] text "\n" } }
    function detail(line) { # the first three lines and the last
        line = words(line)
        if (line != "" && ++details <= 3) more = more (more == "" ? "" : "; ") line
        else if (line != "") final = "; " line
    }
    # What systemd and its helpers say about any service that has failed.
    function is_frame(line) {
        return line ~ /^(systemd\[1\]: |Job for |See "|invoke-rc\.d: |Could not execute systemctl|[^ ]+ [^ ]+\.service - )/ ||
            line ~ /^(Loaded|Active|Invocation|Docs|Process|Main PID|Status|Tasks|Memory|Mem peak|CPU|CGroup|Drop-In|TriggeredBy): /
    }
    function first(pattern,    i) { for (i = 1; i <= said; i++) if (tolower(speech[i]) ~ pattern && !is_frame(speech[i])) return i }
    function decisive(    i) { # the number of the line in which a script names the cause
        i = first("no space left|quota exceeded|read-only file|out of memory|cannot allocate")
        if (!i) i = first("(^|[^a-z])(fatal|emerg|panic)([^a-z-]|$)")
        if (!i) i = first("denied|not permitted|already in use")
        return i ? i : first("(^|[^a-z])(error|e:|cannot|could not|unable to|invalid|not found|no such|no longer|unknown|failed)([^a-z-]|$)")
    }
    function before(    text, i) { # the last three lines of a script, after an earlier one that names a cause
        i = decisive()
        if (i && i < said - 2) text = speech[i]
        for (i = (said > 3 ? said - 2 : 1); i <= said; i++) text = text (text == "" ? "" : "; ") speech[i]
        said = 0
        return text == "" ? "" : " (output: " text ")"
    }
    function tell(is_script,    part, row, at, i) {
        split(subject, part, "_"); gsub(/%3[aA]/, ":", part[2]); gsub(/%2[bB]/, "+", part[2])
        row = part[1] "\t" part[2] "\t"
        at = is_script ? decisive() : 0
        for (i = said; is_script && !at && i > 0; i--) if (!is_frame(speech[i])) at = i
        if (at) sub(/^[^ ]+\[[0-9]+\]: /, "", speech[at]) # the process, as a journal names it
        for (i = 1; is_script && i <= said; i++) if (i == at || i > said - 30) print row (i == at ? "true" : "false") "\t" speech[i]
        print row (at ? "false" : "true") "\t" more
    }
    function close_block() {
        more = more final; final = ""
        if (wanted == "packages" && block == "dpkg" && more !~ /^dependency problems/) tell(more ~ /subprocess|script/)
        if (block == "dpkg" && more ~ /^dependency problems/) add(3, subject ": " (lacking == "" ? more : lacking))
        else if (block == "dpkg") add(1, subject (more == "" ? "" : ": " more) (more ~ /subprocess|script/ ? before() : ""))
        else if (block == "error") add(rank, subject (more == "" ? "" : ": " more))
        else if (block == "lacking") lacking = more
        block = more = ""; details = 0
    }
    /^[ \t]/ && block == "unmet" { # " name : Depends: other but it is not installed", and further ones of it below
        line = $0
        if (match(line, /^ [^ ]+ : /)) { subject = words(substr(line, 1, RLENGTH - 3)); line = substr(line, RLENGTH) }
        add(1, subject ": " words(line)); next
    }
    /^[ \t]/ && block != "" { if ($0 !~ /Hashes of |^ *- [A-Za-z0-9]*:|Last modification|Release file created/) detail($0); next }
    { close_block() }
    /^(The following packages have unmet|Unsatisfied) dependencies:/ { block = "unmet"; next }
    /^dpkg: dependency problems/ { block = "lacking"; next }
    /^dpkg: error processing / {
        block = "dpkg"; subject = $0
        sub(/^dpkg: error processing (package|archive) /, "", subject); sub(/ \(-.*/, "", subject)
        sub(/.*\/apt-dpkg-install-[^\/]*\/[0-9]*-/, "", subject); sub(/.*\//, "", subject) # apt numbers many at once
        next
    }
    /^dpkg(-[a-z]+)?: .*error/ { block = "error"; rank = 2; subject = words($0); next }
    /^(E|Error): / {
        block = "error"; rank = 2; subject = words($0); sub(/^(E|Error): /, "", subject)
        if (subject ~ /^(Problem executing scripts|Failure running script)/) subject = subject before()
        if (subject ~ /^(Sub-process .*returned an error code|Unable to fetch some archives|Some (index )?files failed)/) rank = 4
        else speech[++said] = words($0)
        next
    }
    /^(Err|Ign):[0-9]/ { block = "index"; next } # its reason is reported with the repository
    /^(Setting up|Unpacking|Preparing to unpack|Selecting prev|Processing triggers|Removing|Purging|After this|Need to get) / { said = 0; next }
    /^[0-9]+ upgraded, / { said = 0; next }
    /^(Reading|Building|Calculating|Correcting|Fetched|Get:|Hit:|\(Reading)/ { next }
    /^(W|N|Warning|Notice): |^debconf: |^Errors were encountered|^$/ { next }
    { line = $0; sub(/^[A-Z][a-z][a-z] [ 0-9][0-9] [0-9:]+ [^ ]+ /, "", line); speech[++said] = words(line) } # as a journal has it
    END {
        close_block()
        if (wanted == "packages") exit
        if (!count && said) add(1, speech[said])
        own = found[1] found[2]
        printf "%s", (own != "" ? own : found[3] != "" ? found[3] : found[4])
    }
    ' "$@"
}
causes() { # files with output
    read_failures causes "$@"
}
# Print a note for each line of each package that has failed by itself, and not for lack of another.
failed_packages() { # files with output
    read_failures packages "$@" | sed "s/^\([^$tab]*\):$native$tab/\1$tab/" | notes failed name version decisive: line
}
# Print the two most specific causes after a colon, or nothing.
describe_cause() {
    causes "$@" | head -n 2 | join '; ' | sed 's/^./: &/'
}
