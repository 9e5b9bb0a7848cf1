# shellcheck shell=sh disable=SC2034
# Set "manager" by os-release, for the job's own queries. A system may have the programs of other package managers too.
case " $(sed -n 's/^ID\(_LIKE\)\{0,1\}=//p' /etc/os-release 2>/dev/null | tr '\n"\047' '   ')" in
    *" fedora "* | *" rhel "* | *" centos "*) manager=dnf ;;
    *" suse "* | *" opensuse "* | *" sles "*) manager=zypper ;;
    *" alpine "* | *" postmarketos "*) manager=apk ;;
    *) manager=apt ;;
esac
