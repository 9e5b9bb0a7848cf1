# shellcheck shell=sh disable=SC2034,SC2154
# Read apt's sources, and say what to do about a repository that cannot be refreshed, with the files of this system.

# Each enabled source of binary packages: file, URI without credentials, suite, and the file of its key if it names one.
configured_sources() {
    set --
    for file in "${source_list:-/etc/apt/sources.list}" "${source_parts:-/etc/apt/sources.list.d/}"*; do
        case $file in *.list | *.sources) [ ! -f "$file" ] || [ ! -r "$file" ] || set -- "$@" "$file" ;; esac
    done
    awk -v OFS='\t' 'function emit(uri, suite, key) {
        sub(/:\/\/[^\/@ ]*@/, "://", uri); sub(/\/+$/, "", uri); sub(/[ ,].*/, "", key)
        print file, uri, suite, (key ~ /^\// ? key : "")
    }
    function close_stanza(    uris, suites, uri_count, suite_count, i, j) {
        if ((" " field["types"] " ") ~ / deb / && tolower(field["enabled"]) !~ /^(no|false|off|0|disable|without)$/) {
            uri_count = split(field["uris"], uris, " "); suite_count = split(field["suites"], suites, " ")
            for (i = 1; i <= uri_count; i++) for (j = 1; j <= suite_count; j++) emit(uris[i], suites[j], field["signed-by"])
        }
        split("", field)
    }
    FNR == 1 { close_stanza(); file = FILENAME }
    { sub(/[ \t\r]+$/, "") }
    /^[ \t]*#/ { next }
    file ~ /\.list$/ {
        if ($1 != "deb") next
        key = match($0, /signed-by=[^] ]+/) ? substr($0, RSTART + 10, RLENGTH - 10) : ""
        sub(/^[ \t]*deb[ \t]+(\[[^]]*\][ \t]*)?/, ""); sub(/^cdrom:\[[^]]*\]/, "cdrom:")
        emit($1, $2, key)
        next
    }
    $0 == "" { close_stanza(); next }
    /^[ \t]/ { field[name] = field[name] " " $0; next }
    { name = tolower($0); sub(/:.*/, "", name); sub(/^[^:]*:[ \t]*/, ""); field[name] = $0 }
    END { close_stanza() }' "$@" </dev/null
}

# Print how this system gets the repositories of its distribution.
own_sources_advice() {
    codename=$(release VERSION_CODENAME)
    suites=${codename:+", with the suites $codename, $codename-updates and $codename-security"}
    case $(release ID) in
        debian) echo "add those of deb.debian.org and security.debian.org$suites" ;;
        ubuntu) echo "add those of archive.ubuntu.com and security.ubuntu.com$suites" ;;
        *) echo "add those of its distribution" ;;
    esac
}

# awk: the advice for a repository that has failed. "address", "suite", "file" and "key" describe its source.
# shellcheck disable=SC2016 # these are awk's
awk_advice='function in_file() { return file == "" ? "" : " in " file }
function disable() {
    return file ~ /\.sources$/ ? "set \047Enabled: no\047 for it" in_file() : file == "" ? "disable it" : "comment out its line" in_file()
}
function without_subscription(    product, free) {
    product = address; sub(/.*\//, "", product)
    free = "http://download.proxmox.com/debian/" product
    if (free in enabled) return "it needs a valid subscription; the repository for use without one is enabled too, so " disable()
    return "it needs a valid subscription; without one, " disable() (product ~ /^ceph/ ? ", and if this node runs Ceph add " : ", and add ") \
        free " with the component " (product ~ /^ceph/ ? "" : product "-") "no-subscription"
}
function key_trouble(why,    id) {
    id = match(why, /[0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F]+/) ? " " substr(why, RSTART, RLENGTH) : ""
    if (why ~ /Failed to parse keyring/) return "the file of its signing key is missing or cannot be read"
    if (why ~ /EXPKEYSIG|KEYEXPIRED|Expired on /) return "its signing key" id " has expired"
    if (why ~ /REVKEYSIG|(key|[Cc]ertificate) .*is revoked/ && why !~ /handshake/) return "its signing key" id " was revoked"
    if (why ~ /SHA1 is not considered secure/) return "its signing key" id " relies on SHA-1, which this apt rejects"
    if (why ~ /weak (digest )?algorithm|untrusted public key algorithm|is not considered secure/) return "its signing key" id " is too weak for this apt"
    if (why ~ /NO_PUBKEY|Missing key /) return "it is signed with the key" id ", which this system does not have"
    return ""
}
function new_key() {
    if (address ~ /[\/.]debian\.org\//) return "install the current package debian-archive-keyring"
    if (address ~ /[\/.]ubuntu\.com\/ubuntu/) return "install the current package ubuntu-keyring"
    if (key != "") return "save the current key of its publisher as " key
    return "get the current key from its publisher, and name its file with " (file ~ /\.sources$/ ? "Signed-By" : "signed-by") in_file()
}
function without_release(    archive) {
    if (address ~ /[\/.]debian\.org\// && address !~ /\/archive\./) archive = "archive.debian.org"
    if (address ~ /[\/.](archive|security|ports)\.ubuntu\.com\//) archive = "old-releases.ubuntu.com"
    if (archive != "" && suite ~ /\/updates$/ && suite !~ /^(wheezy|jessie|stretch|buster)\//)
        return "the suite is now called " substr(suite, 1, length(suite) - 8) "-security; correct it" in_file()
    if (archive != "" && codename != "" && (suite == codename || suite == codename "/updates" || suite == codename "-security"))
        return "a release whose support has ended moves to " archive " and gets no more updates; upgrade this system, or until then use that host" in_file()
    return file == "" ? "" : "it does not offer this suite; correct it, or " disable()
}
function advised(why,    trouble, advice) {
    if (address ~ /^cdrom:/) return "the CD-ROM of the installer has no updates; " disable() (has_other ? "" : ". No other repository is configured: " own)
    if ((trouble = key_trouble(why)) != "") return trouble "; " new_key()
    if (why ~ /Not live until/) advice = "check the clock of this machine"
    else if (why ~ /^401/ && address ~ /\/enterprise\.proxmox\.com\//) advice = without_subscription()
    else if (why ~ /^40[123]/ && file != "") advice = "check its login or subscription, or " disable()
    else if (why ~ /^(404|410)/ && !is_index || why == "it has no Release file") advice = without_release()
    return advice == "" ? why : why "; " advice
}
'
# Add the advice to the lines of "unrefreshed" on stdin. Reads $work/update.
with_advice() {
    configured_sources >"$work/configured"
    awk -F '\t' -v OFS='\t' -v codename="$(release VERSION_CODENAME)" -v own="$(own_sources_advice)" "$awk_advice"'
    FILENAME == ARGV[1] {
        files[$2, $3] = $1; keys[$2, $3] = $4; enabled[$2] = 1
        if ($2 ~ /^cdrom:/) disc = $1; else has_other = 1
        next
    }
    FILENAME == ARGV[2] { if ($0 ~ /Release file/) without = without $0 "\n"; next }
    match($1, $1 ~ /^cdrom:/ ? "\\] [^ ]+ \\(" : " \\(") {
        name = substr($1, 1, RSTART + RLENGTH - 3); why = substr($1, RSTART + RLENGTH); sub(/\)$/, "", why)
        address = suite = name; sub(/ .*/, "", address); sub(/\/+$/, "", address); sub(/.* /, "", suite)
        if (name !~ / /) suite = "/"
        file = address ~ /^cdrom:/ ? disc : files[address, suite]; key = keys[address, suite]
        # If apt does not miss its Release file, only an index is gone, as while a mirror is being updated.
        is_index = !index(without, address)
        $1 = name " (" advised(why) ")"
    }
    { print }' "$work/configured" "$work/update" -
}
