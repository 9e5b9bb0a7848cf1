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

# Print one cause per line, the most specific first. Arguments: files with output.
causes() {
    awk "$awk_words"'
    function add(rank, text) { if (!(text in printed)) { printed[text] = ++count; found[rank] = found[rank] text "\n" } }
    function detail(line) { # the first three lines and the last
        line = words(line)
        if (line != "" && ++details <= 3) more = more (more == "" ? "" : "; ") line
        else if (line != "") final = "; " line
    }
    function first(pattern,    i) { for (i = 1; i <= said; i++) if (tolower(speech[i]) ~ pattern) return i }
    function before(    text, i) { # the last three lines of a script, after an earlier one that names a cause
        i = first("no space left|quota exceeded|read-only file|out of memory|cannot allocate|denied|not permitted|already in use")
        if (!i) i = first("(^|[^a-z])(error|fatal|emerg|e:|cannot|could not|unable to|invalid|not found|no such|failed)([^a-z-]|$)")
        if (i && i < said - 2) text = speech[i]
        for (i = (said > 3 ? said - 2 : 1); i <= said; i++) text = text (text == "" ? "" : "; ") speech[i]
        said = 0
        return text == "" ? "" : " (output: " text ")"
    }
    function close_block() {
        more = more final; final = ""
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
    { speech[++said] = words($0) }
    END {
        close_block()
        if (!count && said) add(1, speech[said])
        own = found[1] found[2]
        printf "%s", (own != "" ? own : found[3] != "" ? found[3] : found[4])
    }
    ' "$@"
}
# Print the two most specific causes after a colon, or nothing.
describe_cause() {
    causes "$@" | head -n 2 | join '; ' | sed 's/^./: &/'
}
