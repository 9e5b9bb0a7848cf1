# shellcheck shell=bash
# What the scenarios with the label "projects" use. A file NAME.sh in projects/ has the structure of a widely used Compose
# project: NAME_start starts it, and NAME_renew publishes its new images. Several of them share a guest and a patch.

# Each image is this server. Its page names itself, the ID that it keeps in the folder $DATA, and the pages of the
# servers in $NEEDS. With $RESOLVES_ONCE it looks those up only when it starts, as nginx does. With $ONCE it only ends.
server() {
    echo "image=$1 version=$2"
    cat <<'EOF'
echo "version $version"
[ -z "$ONCE" ] || exit 0
[ -z "$DATA" ] || [ -e "$DATA/id" ] || cat /proc/sys/kernel/random/uuid >"$DATA/id"
mkdir -p /tmp/www/cgi-bin; cd /tmp/www; touch alive
for peer in $NEEDS; do
    while [ -n "$RESOLVES_ONCE" ]; do
        said=$(wget -T 5 -O /dev/null "http://$peer/alive" 2>&1) && { peer=${said#*(}; peer=${peer%%)*}; break; }
        sleep 1
    done
    peers="$peers $peer"
done
export peers me="${ROLE:-$image}"
cat >cgi-bin/index.cgi <<'PAGE'
#!/bin/sh
page="$me $([ -z "$DATA" ] || cat "$DATA/id") $(cat /added /run/secrets/* 2>/dev/null)"
for peer in $peers; do
    page="$page [$(wget -q -T 20 -O - "http://$peer/")]" || { printf 'Status: 502 Bad Gateway\r\n\r\n'; exit; }
done
printf 'Content-Type: text/plain\r\n\r\n%s\n' "$page"
PAGE
busybox chmod +x cgi-bin/index.cgi
exec httpd -f -p "${PORT:-80}" -h /tmp/www
EOF
}
# push NAME:TAG VERSION [VERSION OF THE OTHER PLATFORM]: prints the digest.
push() { server "$1" "$2" | lab-image "$1" --other-platform "${3:-$2}"; }
images() { local name; for name; do push "$name" 1 >/dev/null; done; }
# renew NAME:TAG...: the containers of these images must run version 2 after the patch, and all others their old images.
renew() { local name; for name; do push "$name" 2 >/dev/null; echo "$IMAGES/$name" >>$STATE/renewed; done; }
# folder NAME: go to the folder of a project. Its files say REGISTRY for the address of the lab's registry.
folder() { mkdir -p "/opt/$1"; cd "/opt/$1" || return; }
yaml() { sed "s/REGISTRY/$IMAGES/" | write "${1:-compose.yaml}"; }
# launch [OPTION...] up [OPTION...]: start the project of this folder, and note how for an update by hand.
launch() { docker compose "$@" --detach --quiet-pull; echo "cd $PWD; docker compose $* --detach --force-recreate" >>$STATE/launches; }
# visit PORT...: users ask these ports, and must get the same pages after the patch.
visit() { printf '%s\n' "$@" >>$STATE/ports; }
pages() { xargs -I PORT curl --fail --silent --show-error --max-time 60 "http://$address:PORT/" <$STATE/ports; }

# Prints what each container is, without what any recreation changes: IDs, times, addresses and Compose's own labels.
containers() {
    docker ps --all --quiet | xargs docker inspect | python3 -c '
import json, os, re, sys
found, renewed = json.load(sys.stdin), open(sys.argv[1]).read().split()
names = {item["Id"][:length]: item["Name"][1:] for item in found for length in (12, 64)}
networks = {item["Name"]: os.readlink("/proc/%d/ns/net" % pid) for item in found if (pid := item["State"]["Pid"])}
for item in sorted(found, key=lambda item: item["Name"]):
    facts = item["Config"] | item["HostConfig"] | {"Mounts": item["Mounts"], "Binds": None}
    facts["Labels"] = {key: text for key, text in facts["Labels"].items() if not key.startswith("com.docker.compose.")}
    facts["Mounts"] = [[mount[key] for key in ("Source", "Destination", "RW")] for mount in item["Mounts"]]
    facts["State"] = [item["State"]["Status"], item["State"].get("Health", {}).get("Status")]
    facts["Neighbours"] = [name for name in networks if networks[name] == networks.get(item["Name"])]
    for name, network in item["NetworkSettings"]["Networks"].items():
        facts["Network " + name] = [network["IPAMConfig"] or None, sorted(set(network["Aliases"] or ()) - set(names))]
    if facts["Image"] not in renewed:
        facts["Image"] += " " + item["Image"]
    for key, value in sorted(facts.items()):
        value = sorted(value, key=json.dumps) if isinstance(value, list) and key not in ("Cmd", "Entrypoint") else value
        if value:
            print(item["Name"], key, re.sub("[0-9a-f]{12,}", lambda id: names.get(id[0], id[0]), json.dumps(value, sort_keys=True)))
' $STATE/renewed
}
is_settled() { [ -z "$(docker ps --quiet --filter health=starting --filter health=unhealthy)" ] && pages; }
have_new_images() {
    local name image result=0
    while read -r name image; do
        if grep -qxF "$image" $STATE/renewed && ! docker logs "$name" 2>&1 | grep -qx 'version 2'; then
            echo "$name has its old image"; result=1
        fi
    done < <(docker ps --quiet | xargs docker inspect --format '{{.Name}} {{.Config.Image}}')
    return $result
}

setup() {
    local name
    within 60 curl --fail --silent "http://$IMAGES/v2/"
    for name in $projects; do "${name}_start" 2>&1; done
    within 180 is_settled || pages
    for name in $projects; do "${name}_renew"; done
    pages | tee $STATE/pages; containers >$STATE/containers
    offer_package
}
upgrade_with_apt() { apt-get -q update; apt-get -qy upgrade; xargs -n 1 docker pull --quiet <$STATE/renewed; bash -e $STATE/launches; }
# The package tells whether the patch has stayed. A project that it has left out then counts as a failure too.
is_updated() { [ "$(dpkg-query --show --showformat '${Version}' site-data)" = 1.1 ] || { echo site-data; return 1; }; }
works() {
    diff $STATE/pages <(pages) && diff $STATE/containers <(containers) && { ! is_updated >/dev/null || have_new_images; }
}
