# Redis's unit gains a restriction that cannot be set up in this container, so Redis no longer starts. Here the restriction
# names a folder that is missing. After https://github.com/redis/redis/issues/5105
labels harmful guest=gitea guilty=redis-server cause='NAMESPACE|namespacing|6379.*refused'
offer_harm() {
    rebuild redis-server 2
    sed -i '/^\[Service\]/a ReadWritePaths=/var/lib/redis-modules' "$tree/lib/systemd/system/redis-server.service"
    offer_rebuilt
}
