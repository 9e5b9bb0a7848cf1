# shellcheck shell=sh disable=SC2016,SC2030,SC2031,SC2086,SC2154
# Whether a service's virtual environment and native modules still fit its interpreter and the system's libraries.
# It reads files, and runs no code of the application. Follows needs.sh.

# Print what the processes of services use, a line each: the service, "path", "module" or "loaded" for a library, and
# a path; "mapped" says that the modules could be read. That finds the interpreter behind a script that only starts it.
used_by_processes() {
    pairs=$(service_processes | awk '$2 !~ /^systemd-/ && !seen[$1]++ && ++count[$2] <= 12 && ++total <= 300')
    [ -n "$pairs" ] || return 0
    folders=$(printf '%s\n' "$pairs" | sed 's|^|/proc/|; s| .*||')
    {
        printf '%s\n' "$pairs" | sed 's/^/pid /'
        for one in $folders; do printf '%s\n' "$one/cmdline" "$one/environ" "$one/maps"; done |
            timeout 10 xargs head -v -c 400000 | tr '\0' '\n' | awk '/^==> / { is_first = /cmdline/; print; next }
                is_first && /^\/[^ ]*$/ { print "path", $0 } { is_first = 0 }
                /^VIRTUAL_ENV=\/[^ ]*$/ { print "path", substr($0, 13) "/bin/python" }
                $2 == "r-xp" && NF == 6 && $6 ~ /\/lib[^\/]*\.so/ && !loaded[$6]++ { print "loaded", $6 }
                $2 == "r-xp" && $6 ~ /\/node$/ { print "path", $6; print "mapped", "-" }
                $2 == "r-xp" && NF == 6 && $6 ~ /\.node$|\/(site-packages|dist-packages|gems|php[0-9]*)\/.*\.so$|\.cpython-.*\.so$/ { print "module", $6 }'
    } | awk '$1 == "pid" { units[$2] = $3; next }
        $1 == "==>" { split($2, part, "/"); unit = units[part[3]]; next }
        $2 !~ /[*?[]/ && !seen[unit, $0]++ { print unit, $0 }'
}
add_root() { if [ -d "$1" ]; then case "$roots " in *" $1 "*) ;; *) roots="$roots $1" ;; esac; fi; }
add_environment() { if [ -f "$1/pyvenv.cfg" ]; then case "$environments " in *" $1 "*) ;; *) environments="$environments $1" ;; esac; fi; }
count_packages() { find "$1/site-packages/" -mindepth 1 -maxdepth 1 | grep -c -v -E '/(pip|setuptools|wheel|pkg_resources|_distutils|distutils-|_virtualenv|__pycache__)[^/]*$'; }

# An environment links to its interpreter, but keeps its modules in a folder with that interpreter's version.
test_environment() { # unit, folder; sets "python"
    problem='' real=$(readlink -f "$2/bin/python")
    made_for=$(sed -n 's/^version\(_info\)\{0,1\} *= *\([0-9]*\.[0-9]*\).*/\2/p' "$2/pyvenv.cfg" | head -n 1)
    python=${real##*/}
    case $python in python[0-9].[0-9]* | pypy[0-9].[0-9]*) ;; *) python=python$made_for ;; esac
    if [ ! -x "$2/bin/python" ]; then
        problem="the Python of its virtual environment $2 is missing"
    elif [ ! -L "$2/bin/python" ] && home=$(sed -n 's/^home *= *//p' "$2/pyvenv.cfg") && [ ! -e "$home/../lib/$python/os.py" ] && [ ! -e "$home/../lib64/$python/os.py" ]; then
        problem="its virtual environment $2 has a copy of Python $made_for, whose standard library is missing"
    else
        for other in "$2"/lib/py*; do
            if [ "${other##*/}" != "$python" ] && [ "$(count_packages "$2/lib/$python")" = 0 ] && [ "$(count_packages "$other")" != 0 ]; then
                problem="its virtual environment $2 has its modules for ${other##*/}, but its interpreter is $python now"
            fi
        done
    fi
    tell "$1" "environment $2" "$problem"
}

# PHP starts without an extension that it cannot load, and passes its own test. Preloading would run the application.
test_php() { # unit, program
    if [ "$2" != "${tested_php:-}" ]; then
        said=$(timeout 10 "$2" -d opcache.preload= -m 2>&1 </dev/null) || return 0
        tested_php=$2 php_problem=$(printf '%s\n' "$said" | grep -m 1 -E 'Unable to (load dynamic library|initialize module)|Failed loading')
    fi
    tell "$1" extensions "$php_problem"
}

# The paths of modules are on stdin. The names of the libraries and symbols that a module needs stand near its beginning.
# A package of Node.js may have a module for each ABI, or one that uses the stable Node-API. Those that are named here
# are optional to the packages that use them.
test_modules() { # unit, the ABI of its Node.js, its Python
    modules=$(awk '!seen[$0]++')
    if [ -z "$modules" ] || [ -z "$libraries" ]; then return 0; fi
    {
        printf '%s\n' "$libraries" "$modules" | sed 's|.*/||; s/^/has /'
        modules=$(printf '%s\n' "$modules" | grep -E '\.(node|so)$' | head -n 200)
        printf '%s\n' "$modules" | xargs stat -c 'stamp %n %s-%Y'
        printf '%s\n' "$modules" | timeout 10 xargs head -v -c 400000 | tr '\0' '\n' |
            grep -a -E '^(==> /|lib[A-Za-z0-9_+.-]*\.so[0-9.]*$|node_register_module_v[0-9]+$|_ZN2v8|napi_)'
    } | UNIT=$1 LOADED="$its_modules " awk -v node="$2" -v python="$3" -v is_mapped="$is_mapped" '
        BEGIN { unit = ENVIRON["UNIT"]; gsub(/[^0-9]/, "", python) }
        $1 == "has" { has[$2] = 1; next }
        $1 == "stamp" { stamps[$2] = $3; next }
        $1 == "==>" {
            file = package = $2
            if (file ~ /\.node$/) {
                if (match(file, /^.*\/node_modules\/(@[^\/]*\/)?[^\/]*/)) package = substr(file, 1, RLENGTH)
                if (node == "" || package ~ /\/(ssh2|cpu-features|dtrace-provider|unix-dgram|bufferutil|utf-8-validate|(msgpackr|cbor)-extract[^\/]*)$/) package = ""
                else if (match(file, /(abi|node-v)[0-9]+/)) declare(substr(file, RSTART, RLENGTH), node)
            } else if (python != "" && match(file, /\.cpython-[0-9]+/)) {
                package = substr(file, 1, RSTART - 1); declare(substr(file, RSTART, RLENGTH), python)
            } else package = ""
            if (index(ENVIRON["LOADED"], " " file " ")) is_loaded[package] = 1
            next
        }
        function declare(abi, present) {
            gsub(/[^0-9]/, "", abi); bound[package] = file; declared[package] = 1
            if (abi == present) fits[package] = 1
        }
        /^lib/ { if (!($0 in needs)) needs[$0] = file; next }
        package == "" || file !~ /\.node$/ { next }
        /^node_register/ { declare($0, node) }
        /^_ZN2v8/ { bound[package] = file }
        /^napi_/ { stable[file] = package }
        /^_ZN2v8|^node_register/ { unstable[file] = 1 }
        END {
            for (name in needs) if (name !~ /^lib(c|m|dl|rt|pthread|util|gcc_s)\./ && ++count <= 25)
                print "check\t" unit "\tlibrary " name "\t" ((name in has) ? "" : "the library " name " is missing, which its module " needs[name] " needs")
            for (file in stable) if (!(file in unstable)) fits[stable[file]] = 1
            # Python has many modules, so they share one row, which names one that does not fit if there is any.
            for (package in bound) {
                file = bound[package]; verdict = (package in fits) ? "yes" : (package in declared) ? "no" : "unknown"
                if (file ~ /\.node$/) {
                    if (++addons > 15) continue
                    if (is_mapped && !(package in is_loaded)) print "unloaded\t" unit "\t" package
                    print "native\t" unit "\t" package "\t" file "\t" stamps[file] "\t" node "\t" verdict
                } else if (of_python == "" || verdict == "no") of_python = file "\t" stamps[file] "\t" python "\t" verdict
            }
            if (of_python != "") print "native\t" unit "\tpython\t" of_python
        }'
}

# Find the environments, interpreters and folders of modules to which a service's paths lead.
follow_paths() { # paths
    environments='' roots='' node='' python=''
    for path; do
        case $path in /*) ;; *) continue ;; esac
        [ ! -d "$path" ] || path=$path/.
        add_environment "${path%/bin/*}"
        add_environment "${path%/lib/python*}"
        case $path in *.so | *.node) continue ;; esac
        if [ -L "$path" ]; then
            path=$(readlink -f "$path")
            add_environment "${path%/bin/*}"
        fi
        case ${path##*/} in node | nodejs) node=$path ;; python[0-9].[0-9]*) python=${path##*/} ;; esac
        for _ in 1 2 3; do
            path=${path%/*}
            case $path in '' | /usr | /usr/lib | /usr/local | /usr/local/lib | /usr/share | /opt | /srv | /home | /root) break ;; esac
            add_root "$path/node_modules"
            add_root "$path/build/Release"
            # Bundler leaves the gems of earlier versions of Ruby in place.
            for gems in "$path"/vendor/bundle/ruby/*; do :; done
            add_root "$gems"
        done
    done
}

# Print the programs in a folder "bin" that a shell script names; a relative one may be below its own folder.
named_by_script() { # script, working folder
    head -c 20000 "$1" | sed 's/#.*//' | grep -o -E '[A-Za-z0-9_./-]+/bin/[A-Za-z0-9_.-]+' | head -n 10 | while read -r path; do
        case $path in /usr/* | /bin/*) ;; /*) echo "$path" ;; *) printf '%s\n' "$2/${path#./}" "${1%/*}/${path#./}" ;; esac
    done
}

# Any user can name a program, in a process's arguments or a job of cron. Root runs it only if no other user can
# replace it, or a folder above it.
print_abi() { # Node.js
    real=$(readlink -f "$1") || return
    place=$real
    while [ -n "$place" ]; do
        is_of_root "$place" || return
        place=${place%/*}
    done
    timeout 5 env -i "$real" -p process.versions.modules
}

test_runtime() { # unit, program, script, folder
    case $2 in /usr/*bin/*/*) ;; /usr/bin/php* | /usr/sbin/php*) case ${2##*/} in php | php[0-9]* | php-fpm*) test_php "$1" "$2" ;; esac ;; esac
    its_paths='' its_modules='' first='' named='' is_mapped=0
    while read -r its_unit sort path; do
        [ "$its_unit" = "$1" ] || continue
        case $sort in
            module) its_modules="$its_modules $path" ;;
            mapped) is_mapped=1 ;;
            *) its_paths="$its_paths $path" ;;
        esac
    done <<END
$used
END
    [ ! -f "$2" ] || IFS= read -r first <"$2"
    case $first in '#!'*) first=${first#??} first=${first# } ;; *) first='' ;; esac
    case $first in */env\ *) first=${first#* } first=$(command -v "${first%% *}") ;; esac
    case ${first%% *} in */sh | */bash | */dash) named=$(named_by_script "$2" "$4") ;; esac
    case ${2##*/} in
        sh | bash | dash) [ ! -f "$3" ] || named=$(named_by_script "$3" "$4") ;;
        uv | poetry | pdm | pipenv) its_paths="$4/.venv/bin/python $its_paths" ;;
    esac
    # A script may also name an environment that is left over, so it is believed only if the processes show none.
    follow_paths $its_paths $its_modules
    [ -z "$environments" ] || named=''
    # Later paths count more: the interpreter that runs is surer than the one that a first line names.
    follow_paths "${first%% *}" "$2" "$3" "$4" $named $its_paths $its_modules
    for environment in $environments; do
        test_environment "$1" "$environment"
        add_root "$environment/lib/$python"
    done
    [ -n "$roots$its_modules" ] && [ "$(date +%s)" -lt "$until" ] || return 0
    found=''
    # A search that was cut off may have missed the module that fits.
    [ -z "$roots" ] || found=$(timeout 8 find $roots \( -name '*.node' -o -name '*.so' -o -name 'lib*.so.*' \) ! -path '* *') || return 0
    abi=''
    case "$found$its_modules" in *.node*) [ -z "$node" ] || abi=$(print_abi "$node") ;; esac
    { for path in $its_modules; do echo "$path"; done; printf '%s\n' "$found" | sort; } | grep . | test_modules "$1" "$abi" "$python"
}

# The daily check compares nothing.
[ "$option" != --no-tests ] || { echo end; exit; }
# The searches share 30 seconds and the rows 14,000 characters, so that a large guest can still be read.
until=$(($(date +%s) + 30)) used=$(used_by_processes)
libraries=$({
    ldconfig -p | sed 's/.* //'
    ls /lib/ /usr/lib /usr/lib64 /usr/local/lib /lib/*-linux-* /usr/lib/*-linux-*
    # A package may keep its libraries in a folder of its own. The file of libfoo.so.1 is often libfoo.so.1.2.
    printf '%s\n' "$used" | sed -n 's/^[^ ]* loaded //p' | sed 'p; s/\(\.so\.[0-9]*\)\..*/\1/'
} | grep '\.so')
used=$(printf '%s\n' "$used" | grep -v '^[^ ]* loaded ')
{
    printf '%s\n' "$services" | while read -r name _ program script _ folder _; do
        [ -z "$name" ] || test_runtime "$name" "$program" "$script" "$folder"
    done
    printf '%s\n' "$jobs" | while read -r program script; do
        name_job
        [ -z "$program" ] || test_runtime "$name" "$program" "$script" -
    done
} | awk '(size += length($0) + 1) <= 14000' || exit
echo end
