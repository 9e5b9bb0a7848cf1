# shellcheck shell=sh
# Judge a program that the admin has put into a folder of /etc/nanny-ops: a check, or an updater.

is_copy() { # file: whether it is one of the copies that editors, admins and package managers leave behind
    case $(printf '%s' "${1##*/}" | tr '[:upper:]' '[:lower:]') in
        *~ | \#*\# | *.disabled | *.bak | *.bak[-._0-9]* | *.backup | *.orig | *.old | *.save | *.save.[0-9]* | *.rej | *.swp | *.tmp) ;;
        *.dpkg-* | *.ucf-* | *.rpmnew | *.rpmsave | *.rpmorig | *.apk-new | *.pacnew | *.pacsave) ;;
        *) return 1 ;;
    esac
}

is_program() { # file: whether it is meant to run, unlike a folder or a README
    if [ ! -e "$1" ]; then [ -L "$1" ]; return; fi
    [ -f "$1" ] || return 1
    [ ! -x "$1" ] || return 0
    case $(head -c 8 "$1" | LC_ALL=C tr -d '\0\357\273\277\376\377')/${1##*/} in
        '#!'* | ?ELF* | *.sh | *.bash | *.py | *.pl | *.rb) ;;
        *) return 1 ;;
    esac
}

# It runs as root, so only root may be able to change it. In a simulated guest another user stands for root.
is_of_root() { [ -n "$(find -L "$1" -prune \( -user root -o -user "$(id -u)" \) ! -perm -002 \( ! -perm -020 -o -group root \))" ]; }
has_mark() { case $(head -c 3 "$1" | od -A n -t x1 | tr -d ' ') in efbbbf | fffe* | feff*) ;; *) return 1 ;; esac; }

why_unfit() { # file: print why it cannot run, or nothing
    if [ ! -e "$1" ]; then
        echo 'it is a link to a file that is missing'
    elif [ ! -x "$1" ]; then
        echo "it is not executable; use 'chmod +x', or end its name with .disabled"
    elif real=$(readlink -f "$1") && ! { is_of_root "$real" && is_of_root "${real%/*}/" && is_of_root "${1%/*}" && is_of_root "${1%/*/*}/"; }; then
        echo 'another user than root may change it or its folder'
    elif has_mark "$1"; then
        echo 'it begins with a byte order mark, so its interpreter is not found; save it as UTF-8 without that mark'
    elif head -n 1 "$1" | grep -q "^#!.*$(printf '\r')"; then
        echo 'its lines end with CRLF, so its interpreter is not found; save it with LF'
    fi
}
