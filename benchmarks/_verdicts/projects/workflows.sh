# shellcheck shell=bash
# Workflows with a language model, after n8n's starter kit: anchors, an import that must have ended, a database that must
# be healthy, and two profiles with one container_name, of which the command line has chosen one.
workflows_start() {
    folder workflows
    images flows:latest flows-db:16 model:latest
    echo KEY=not-a-real-key >.env
    yaml <<'EOF'
x-flows: &flows
  image: REGISTRY/flows:latest
  links: [db]
x-model: &model
  image: REGISTRY/model:latest
  container_name: model
  environment: [DATA=/models]
  volumes: ["models:/models"]
  restart: unless-stopped
services:
  db:
    image: REGISTRY/flows-db:16
    environment: [DATA=/tables, KEY]
    volumes: ["tables:/tables"]
    healthcheck: {test: [CMD-SHELL, "test -e /tmp/www/alive"], interval: 5s, retries: 10}
    restart: unless-stopped
  import:
    <<: *flows
    environment: [ONCE=1]
    depends_on: {db: {condition: service_healthy}}
  flows:
    <<: *flows
    environment: [NEEDS=db model, KEY]
    ports: ["5678:80"]
    depends_on: {db: {condition: service_healthy}, import: {condition: service_completed_successfully}}
    restart: unless-stopped
  model-cpu: {<<: *model, profiles: [cpu]}
  model-gpu:
    <<: *model
    profiles: [gpu]
    deploy: {resources: {reservations: {devices: [{driver: nvidia, count: 1, capabilities: [gpu]}]}}}
volumes: {tables: , models: }
EOF
    launch --profile cpu up; visit 5678
}
workflows_renew() { renew flows:latest model:latest; }
