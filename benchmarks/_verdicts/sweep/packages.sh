# Debian's server packages run as they are installed, and each is updated. $packages is a group of server_image.py.
labels healthy settle=120
setup() {
    start_packages
    offer_updates "${named[@]}"
    note_serving
}
