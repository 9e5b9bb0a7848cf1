# An update brings a stub resolver as a new dependency, and enables it. At the next boot it takes the port of the name server.
# After https://github.com/balena-os/meta-balena/issues/51
labels harmful guilty=base-network cause='already in use' guest=names next_boot
offer_harm() {
    amend base-network; unit dns-stub 'ExecStartPost=/bin/sleep 3' '[Unit]' Before=lan-names.service
    restart_on_upgrade dns-stub; offer
}
