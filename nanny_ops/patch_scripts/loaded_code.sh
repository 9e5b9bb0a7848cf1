# shellcheck shell=sh
# The code that interpreters have loaded, which their memory maps do not show. Restarts, CVEs and suspects all ask here.
#
# The imports are followed from a process's script through the files themselves, so every package manager is served.
# Any user can choose a command line and an environment: no interpreter is run, and only regular files are read.

# Files. awk cannot tell a file from a pipe or folder, so stat examines the candidates first, many in one call.
# A file without a size is not read, since some of the kernel never end.
# shellcheck disable=SC2016
awk_code_files='
function quote(text) { gsub(/\047/, "?", text); return "\047" text "\047" }
function output(command,    line, text) {
    command = "exec 2>/dev/null </dev/null; " command
    while ((command | getline line) > 0) text = text line "\n"
    close(command)
    return text
}
function one_line(command,    text) { text = output(command); sub(/\n.*/, "", text); return text }
function expand(patterns,    paths) {
    if (patterns in expanded) return expanded[patterns]
    paths = output("for path in " patterns "; do [ ! -e \"$path\" ] || printf \"%s\\\\n\" \"$path\"; done")
    return expanded[patterns] = paths
}
function folder_of(path) { sub(/\/?[^\/]*$/, "", path); return path }
function absolute(path, folder) {
    if (path !~ /^\//) path = folder "/" path
    path = path "/"
    while (sub(/\/\.?\//, "/", path) || sub(/\/[^\/]+\/\.\.\//, "/", path)) continue
    return substr(path, 1, length(path) - 1)
}
function enqueue(path) {
    if ((path in type) || path !~ /^\// || path ~ /\t/ || length(path) > 1000) return
    type[path] = ""; batch = batch " " quote(path)
    if (length(batch) > 30000) examine()
}
function examine(    rows, count, field) {
    if (batch == "") return
    for (count = split(output("stat -L -c \"%f\t%s\t%Z\t%n\"" batch), rows, "\n"); count > 0; count--) {
        if (split(rows[count], field, "\t") != 4) continue
        type[field[4]] = field[1] ~ /^8/ ? "file" : field[1] ~ /^4/ ? "folder" : ""
        size[field[4]] = field[2] + 0; changed[field[4]] = field[3] + 0
    }
    batch = ""
}
function is_file(path) { enqueue(path); examine(); return type[path] == "file" }
function beginning(path) { return is_file(path) && size[path] ? output("head -c 1000 " quote(path) " | tr -d \"\\\\000\"") : "" }
function is_distributed(path) { return path ~ /^\/(usr|lib)/ && path !~ /^\/usr\/local\// }
function language_of(program) {
    sub(/.*\//, "", program); sub(/ \(deleted\)$/, "", program); sub(/\.dpkg-new$|;.*/, "", program)
    sub(/^platform-/, "", program); sub(/(js|-mri|[0-9][0-9.]*m?)$/, "", program)
    if (program ~ /^(python|perl|ruby|node|php|java)$/) return program
    return program ~ /^(lua|luajit|tclsh|(ba|da|a)?sh)$/ ? "other" : ""
}
'

# Sources. Each function returns the names that a line imports, each after a blank.
# shellcheck disable=SC2016
awk_code_imports='
function python_imports(line, is_own,    names, count, part, i) {
    if (line ~ /"""/ && gsub(/"""/, "", line) % 2) is_text = !is_text
    if (is_text) return ""
    # Frameworks load the modules that the settings of an application name.
    if (is_own && match(line, /["\047][a-z_][a-z0-9_]*(\.[A-Za-z0-9_]+)+["\047]/)) names = " " substr(line, RSTART + 1, RLENGTH - 2)
    if (!is_continued) {
        if (line !~ /^[ \t]*(try: *)?(import |from [^ ]+ +import)/) return names
        sub(/^[ \t]*try:/, "", line); split(line, part, " ")
        package = part[1] == "from" ? part[2] : ""
        names = names " " package
        if (package ~ /[^.]$/) package = package "."
        sub(/^[ \t]*(from [^ ]+ +)?import/, "", line)
    }
    sub(/#.*/, "", line); gsub(/; *import /, ",", line); sub(/;.*/, "", line)
    is_continued = line ~ /[(,\\][ \t\r]*$/
    gsub(/ as +[A-Za-z0-9_]+|[(),*\\\r]/, " ", line)
    count = split(line, part, " ")
    for (i = 1; i <= count; i++) names = names " " package part[i]
    return names
}
function perl_imports(line,    names, name) {
    if (line ~ /^=[a-z]/) is_text = line !~ /^=cut/
    if (is_text || line !~ /use|require|extends|with/ || line ~ /^[ \t]*#/) return ""
    if (line ~ /^[ \t]*use lib/) return match(line, /["\047( ]\/[^"\047) ]+/) ? " +" substr(line, RSTART + 1, RLENGTH - 1) : ""
    if (line ~ /^[ \t]*(use +(base|parent|Mojo::Base)|extends|with)[ (]/) {
        sub(/;.*/, "", line); gsub(/[^A-Za-z0-9_:]+/, " ", line)
        return " " line
    }
    while (match(line, /(^|[;{"\047])[ \t]*(use|require)[ \t]+["\047]?[A-Za-z.\/][A-Za-z0-9_:.\/-]*/)) {
        name = substr(line, RSTART, RLENGTH); line = substr(line, RSTART + RLENGTH)
        sub(/.*[ \t"\047]/, "", name); names = names " " name
    }
    return names
}
function quoted_imports(line,    names, name, is_relative) {
    if (line ~ /^[ \t]*(#|\/\/|\/?\*)/) return ""
    line = substr(line, 1, 5000)
    while (match(line, /((require|include)(_once|_relative)?|from|import|autoload[ (]:[A-Za-z]+,)[ (]*(__DIR__[ .]*)?["\047][A-Za-z0-9_@.\/-]+["\047]/)) {
        name = substr(line, RSTART, RLENGTH - 1); line = substr(line, RSTART + RLENGTH)
        is_relative = name ~ /^require_relative|__DIR__/
        sub(/.*["\047]/, "", name); names = names " " (is_relative ? "./" : "") name
    }
    return names
}
function manifest_imports(line,    part) {
    split(line, part, "\"")
    if (line ~ /[{}]/) is_continued = part[2] == "dependencies" && line !~ /[}]/
    else if (is_continued) return " " part[2]
    return part[2] == "main" ? " ./" part[4] : ""
}
function imports_of(file,    line, names, is_own) {
    if ((language, file) in imports) return imports[language, file]
    if (!size[file] || size[file] > 2000000 || file ~ /\.(so|node)$/ || language ~ /java|other/) return ""
    is_text = is_continued = 0; is_own = file !~ /\/lib(64)?\/python/
    while ((getline line <file) > 0 && line != "__END__") {
        if (language == "python") line = python_imports(line, is_own)
        else if (language == "perl") line = perl_imports(line)
        else line = file ~ /package\.json$/ ? manifest_imports(line) : quoted_imports(line)
        if (line != "") names = names line
    }
    close(file)
    return imports[language, file] = names
}
'

# The search for modules. "search" has the folders of the interpreter in its order, one on each line.
# shellcheck disable=SC2016
awk_code_search='
# Ask for the first file that exists. "rest" is the part of a dotted name of Python that lies below it.
function want(folders, name, endings, how, rest,    folder, ending, count, kinds, i, j, path, paths) {
    if ((folders, name, rest, how) in asked) return
    asked[folders, name, rest, how] = 1
    count = split(folders, folder, "\n"); kinds = split(endings, ending, ",")
    for (i = 1; i <= count; i++) for (j = 1; j <= kinds && folder[i] != ""; j++) {
        path = absolute(name ending[j], folder[i])
        if (path in native) path = native[path]
        enqueue(path); paths = paths "\n" path
    }
    wanted[++last] = how "\n" rest paths
}
function want_python(folders, name, how,    rest) {
    if (match(name, /\./)) { rest = substr(name, RSTART + 1); name = substr(name, 1, RSTART - 1) }
    if (name != "") want(folders, name, "/__init__.py,.py,", how, rest)
}
function want_node(name, folder, how,    folders) {
    # Debian has packages with the names of these built-in modules.
    if (name ~ /^(assert|buffer|constants|domain|events|path|process|punycode|querystring|stream|string_decoder|url|util)$/) return
    if (name ~ /^[.\/]/) { want(folder "/", name, ",.js,/index.js,/package.json", how); return }
    for (; folder != ""; folder = folder_of(folder)) folders = folders folder "/node_modules\n"
    want(folders search, name, ",.js,/package.json,/index.js", how)
}
function want_import(name, folder, how) {
    if (language == "python") {
        if (!sub(/^\./, "", name)) folder = search
        while (sub(/^\./, "", name)) folder = folder_of(folder)
        want_python(folder, name, how)
    } else if (language == "node") want_node(name, folder, how)
    else if (language == "php") want(search folder, name, ",", how)
    else if (language == "ruby") want(name ~ /^\./ ? folder : search, name, ".rb,.so,", how)
    else if (sub(/^\+/, "", name)) search = name "\n" search
    else { gsub(/::/, "/", name); want(search, name, name ~ /\.p[lm]$/ ? "," : ".pm", how) }
}
function load(file, how,    names, count, i) {
    if (file ~ /\/(python[0-9.]+|perl|perl-base|core_perl|ruby\/[0-9.]+)\// && is_distributed(file) && file !~ /-packages\//) how = "indirect"
    if (file in loaded) { if (loaded[file] == "indirect") loaded[file] = how; return }
    loaded[file] = how
    if (how != "script" && is_distributed(file) && !is_running) return
    if (how != "script" && !is_distributed(file) && file ~ /\/node_modules\//) return
    count = split(imports_of(file), names, " ")
    how = how == "script" || how == "module" && !is_distributed(file) ? "module" : "indirect"
    for (i = 1; i <= count; i++) want_import(names[i], folder_of(file), how)
}
function resolve(request,    part, count, i) {
    count = split(request, part, "\n")
    for (i = 3; i <= count; i++) if (type[part[i]] == "file" && (language != "python" || part[i] ~ /\.(py|so)$/)) {
        load(part[i], part[1])
        if (part[i] ~ /\/__init__\.py$/) want_python(folder_of(part[i]), part[2], part[1])
        return
    }
    for (i = 3; i <= count; i++) if (type[part[i]] == "folder") want_python(part[i], part[2], part[1])
}
# Return the rows "how, file" of all that was asked for, and of its imports.
function walk(    at, end, file, rows) {
    while (at < last) { examine(); for (end = last; at < end;) resolve(wanted[++at]) }
    for (file in loaded) rows = rows loaded[file] "\t" file "\n"
    last = 0; split("", asked); split("", loaded)
    return rows
}
function python_folders(prefix, version, venv,    folders, files, count, name) {
    folders = expand(quote(prefix) "/lib*/" version)
    if (venv != "") {
        # Such an environment has only its own modules, which no package updates.
        if (tolower(beginning(venv "/pyvenv.cfg")) !~ /include-system-site-packages *= *true/) return folders
        folders = folders expand(quote(venv) "/lib/" version "/site-packages")
    }
    for (count = split(expand(quote(prefix) "/lib*/python3*/*-packages/*.so"), files, "\n") - 1; count > 0; count--) {
        name = files[count]; sub(/\.[^\/]*$/, "", name); native[name] = files[count]
    }
    if (venv == "" && env["HOME"] != "") folders = folders expand(quote(env["HOME"]) "/.local/lib/" version "/site-packages")
    prefix = quote(prefix)
    return folders expand(prefix "/local/lib*/" version "/*-packages " prefix "/lib/" substr(version, 1, 7) "/dist-packages " prefix "/lib*/" version "/*-packages")
}
# Return the folders that an interpreter searches by itself. One that the admin has built searches none of the distribution.
function default_folders(program, venv,    prefix, patterns, pattern, count, paths) {
    prefix = folder_of(folder_of(program))
    if (language == "python") return python_folders(prefix, match(program, /python[0-9]\.[0-9]+/) ? substr(program, RSTART, RLENGTH) : "python3.*", venv)
    if (language == "perl") patterns = "local/lib/*/perl/* local/share/perl/* local/*/perl5 local/*/perl5/[5s]* lib/*/perl5/5* [ls]*/perl5/vendor_perl " \
        "lib/perl5/5*/*_perl lib/perl5/vendor_perl/5* lib/perl5/5* [ls]*/perl5 lib/*/perl-base lib/*/perl/5* share/perl/5* [ls]*/perl5/core_perl"
    else if (language == "ruby") patterns = "[ls]*/ruby/vendor_ruby share/rubygems-integration/*/gems/*/lib lib/*/rubygems-integration/*/gems/*/lib " \
        "lib*/ruby/gems/*/gems/*/lib share/gems/gems/*/lib lib*/ruby/[0-9]* share/ruby"
    else if (language == "node") patterns = "lib/*/nodejs share/nodejs lib/nodejs lib/node"
    else if (language == "php") patterns = "share/php share/pear"
    else return ""
    for (count = split(patterns, pattern, " "); count > 0; count--) paths = quote(prefix) "/" pattern[count] " " paths
    return expand(paths)
}
'

# Processes: "word" has the command line, "env" the environment, and "home" the working directory.
# shellcheck disable=SC2016
awk_code_processes='
function ticks(file,    line, field) { getline line <file; close(file); sub(/.*\) /, "", line); split(line, field, " "); return field[20] }
function listed(paths,    part, count, i, folders) {
    count = split(paths, part, ":")
    for (i = 1; i <= count; i++) if (part[i] != "") folders = folders absolute(part[i], home) "\n"
    return folders
}
function strings(file) { return output("head -c 100000 " quote(file) " | tr \"\\\\000\\\\n\" \"\\\\n \"") }
# Return the command that has started a process which has since given itself a title.
function first_command(process, title,    unit) {
    if (title ~ /^\//) return title
    unit = one_line("grep -o \"[^/]*[.]service$\" " quote(process "/cgroup"))
    if (unit == "") return $3
    if (!(unit in commands)) commands[unit] = one_line("systemctl show -p ExecStart -- " quote(unit) " | sed \"s/.*argv..=//; s/ ; .*//\"")
    return commands[unit]
}
function venv_of(script,    places, count, i) {
    count = split(absolute(word[1], home) "\n" script, places, "\n")
    if (word[1] !~ /\//) { places[1] = env["PATH"]; sub(/(:.*)?$/, "/python", places[1]) }
    for (i = 1; i <= count; i++) if (is_file(folder_of(folder_of(places[i])) "/pyvenv.cfg")) return folder_of(folder_of(places[i]))
    return ""
}
function load_script(program, words,    at, script, modules, folders, names, count) {
    for (at = language_of(word[1]) == "" ? 1 : 2; at <= words && word[at] ~ /^-/; at++) {
        if (language == "python" && word[at] ~ /^-[A-Za-z]*m$/) { modules = word[++at] ".__main__"; break }
        if (word[at] ~ (language ~ /python|other/ ? "^-[a-z]*c$" : language == "php" ? "^-[rS]$" : "^-[a-z]?[eE]$")) at = words
        else if (language ~ /perl|ruby/ && word[at] ~ /^-I/) folders = folders listed(word[at] == "-I" ? word[++at] : substr(word[at], 3))
        else if (language ~ /perl|ruby/ && word[at] ~ /^-[Mr]./) modules = modules " " substr(word[at], 3)
        else if (word[at] ~ /^(-r|--require)$/) modules = modules " " word[++at]
        else if (language word[at] ~ /^(python-[WX]|php-[cd])$/) at++
    }
    if (at <= words && modules !~ /__main__$/) script = absolute(word[at], home)
    if (at == 1 && beginning(script) !~ /^#!/) script = ""
    folders = folders listed(env[language == "perl" ? "PERL5LIB" : language == "ruby" ? "RUBYLIB" : language == "node" ? "NODE_PATH" : "PYTHONPATH"])
    search = default_folders(program, language == "python" ? venv_of(script) : "")
    if (script != "") script = one_line("readlink -f " quote(script))
    if (language == "python") {
        # Servers such as gunicorn, uvicorn and celery get the application as an argument.
        for (at++; at <= words; at++) {
            if (word[at] ~ /^--(chdir|pythonpath|app-dir)$/) folders = folders listed(word[++at])
            else if (word[at] ~ /^[A-Za-z_][A-Za-z0-9_.]*(:[A-Za-z_]|\.[aw]sgi$)/ || word[at - 1] ~ /^(-A|--app|-k)$/) modules = modules " " word[at]
        }
        modules = modules " " env["FLASK_APP"] " " env["DJANGO_SETTINGS_MODULE"]; gsub(/:[^ ]*/, "", modules)
        folders = folder_of(script) "\n" (modules ~ /[^ ]/ ? home "\n" : "") folders
        modules = modules " os"
    }
    search = folders search
    if (language ~ /perl|ruby/) search = search listed(folder_of(script) ":" folder_of(script) "/lib:" folder_of(script) "/../lib")
    if (is_file(script)) load(script, "script")
    else if (language == "node") modules = modules " " script
    for (count = split(modules, names, " "); count > 0; count--) want_import(names[count], home, "module")
}
function load_jars(process, words,    at, paths, path, count, jars) {
    paths = env["CLASSPATH"]
    for (at = 2; at < words; at++) if (word[at] ~ /^(-cp|-classpath|--class-path|-jar)$/) paths = word[at + 1]
    for (count = split(listed(paths), path, "\n"); count > 0; count--)
        jars = jars (path[count] ~ /\/\*$/ ? expand(quote(folder_of(path[count])) "/*.jar") : path[count] "\n")
    jars = jars output("ls -l " quote(process "/fd") " | sed -n \"/[.][jw]ar/s/.* -> //p\"")
    for (count = split(jars, path, "\n"); count > 0; count--) {
        if (path[count] ~ / \(deleted\)$/) { loaded[path[count]] = "module"; changed[path[count]] = int(now) }
        else if (path[count] != "") want("/", path[count], ",", "module")
    }
}
function of_process(process,    program, command, variables, key, rows, count, words) {
    program = one_line("readlink " quote(process "/exe")); home = one_line("readlink " quote(process "/cwd"))
    language = program ~ /\/jsvc/ ? "java" : program ~ /\/busybox/ ? "other" : language_of(program)
    if (language == "") return ""
    command = strings(process "/cmdline"); variables = strings(process "/environ")
    key = program SUBSEP home SUBSEP command SUBSEP variables SUBSEP $3
    if (key in answers) return answers[key]
    split("", env)
    for (count = split(variables, rows, "\n"); count > 0; count--)
        if (match(rows[count], /=/)) env[substr(rows[count], 1, RSTART - 1)] = substr(rows[count], RSTART + 1)
    sub(/\n+$/, "", command); words = split(command, word, "\n")
    if (language == "java") { load_jars(process, words); return walk() }
    if (word[1] !~ / / && language_of(word[1]) != "") { load_script(program, words); return answers[key] = walk() }
    if (language == "other") return ""
    load_script(program, split(first_command(process, command), word, " "))
    return walk()
}
function of_source(file,    first, count) {
    language = file ~ /\.py$/ ? "python" : file ~ /\.p[lm]$/ ? "perl" : file ~ /\.rb$/ ? "ruby" : file ~ /\.js$/ ? "node" : file ~ /\.php$/ ? "php" : ""
    if (language == "") {
        first = beginning(file); sub(/\r?\n.*/, "", first)
        for (count = split(first, word, " "); count > 0 && language == ""; count--) language = language_of(word[count])
    }
    if (language == "" || !is_file(file)) return ""
    split("", env); search = default_folders("/usr/bin/" language, "") folder_of(file) "\n"
    load(file, "script")
    return walk()
}
# A start is counted back from that of a new process, since lxcfs gives a container another uptime than its processes have.
# It errs towards later, so that a service which its package has just restarted is never older than its files.
BEGIN {
    split(output("cut -d \" \" -f 22 " quote(proc "/self/stat") "; date +%s.%N"), clock, "\n")
    now = clock[2] ~ /\.[0-9]/ ? clock[2] + 0.02 : int(clock[2]) + 1
}
{
    is_running = $2 ~ /^[0-9]+$/
    started = is_running ? int(now - (clock[1] - ticks(proc "/" $2 "/stat")) / 100) : 0
    if (updated != "" && started >= updated + 0) next
    total = split(is_running ? of_process(proc "/" $2) : of_source($2), found, "\n")
    for (row = 1; row < total; row++) {
        time = changed[substr(found[row], index(found[row], "\t") + 1)]
        sub(/ \(deleted\)$/, "", found[row])
        # No restart would help against a time in the future.
        if (updated == "" || time > started && time <= now) printf "%s\t%s\t%.0f\n", $1, found[row], started
    }
}'

# Print the processes that may be interpreters, and that see the files of this system rather than those of a container.
interpreters() {
    # shellcheck disable=SC2012,SC3013 # one call serves all processes, and each shell has -ef
    ls -l "${root:-}/proc"/[0-9]*/exe 2>/dev/null |
        sed -n -E 's,.*/([0-9]+)/exe -> .*/((platform-)?python|perl|ruby|node|php|java|jsvc|lua|tclsh|[bd]ash|busybox)[^/]*$,\1,p' |
        while read -r pid; do
            if [ "${root:-}/proc/$pid/root/usr" -ef "${root:-}/usr" ]; then echo "$pid"; fi
        done
}

# Print "user, how, file, start of the process" for each line "user, pid, its command if known" or "user, source file" on
# stdin, all separated by tabs. "how" is script, module, or indirect for the standard library and the modules of modules.
# With the time of the last update, only the files that have changed since the start are printed. Fails if time runs out.
loaded_code() { # seconds, [time]
    LC_ALL=C timeout "$1" awk -F '\t' -v proc="${root:-}/proc" -v updated="${2:-}" "$awk_code_files$awk_code_imports$awk_code_search$awk_code_processes"
}
