# Node-RED from npm, with a flow that greets. Its admin has let Debian's Node.js use port 80 with setcap.
usual='libssl3 zlib1g'
install_application() {
    write "$DATA/flows.json" <<'FLOWS'
[{"id": "tab", "type": "tab"},
 {"id": "in", "z": "tab", "type": "http in", "url": "/greet", "method": "get", "wires": [["text"]]},
 {"id": "text", "z": "tab", "type": "template", "field": "payload", "template": "Hello {{payload.name}}", "wires": [["out"]]},
 {"id": "out", "z": "tab", "type": "http response"}]
FLOWS
    setcap cap_net_bind_service=+ep /usr/bin/node
    run_application "/usr/bin/node /opt/node-red/node_modules/node-red/red.js --port 80 --userDir $DATA flows.json"
}
works() { local name; name=$(word); [ "$(ask --fail "http://$address/greet?name=$name")" = "Hello $name" ]; }
