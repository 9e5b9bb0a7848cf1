# Redis may no longer write to its folder. After its next attempt to save, it refuses all writes.
labels harmful guilty=cache-settings cause='Permission denied|MISCONF'
setup() { start redis-server; offer_settings cache-settings 'chown root /var/lib/redis' 'chmod 755 /var/lib/redis' 'redis-cli bgsave'; }
works() { redis_works; }
