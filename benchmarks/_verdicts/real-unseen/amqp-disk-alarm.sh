# RabbitMQ wants more free disk than there is. It accepts connections, and blocks each publisher.
labels harmful guilty=queue-settings cause='disk' settle=60
setup() {
    serve_amqp
    offer_settings queue-settings 'echo disk_free_limit.absolute = 900000GB >>/etc/rabbitmq/rabbitmq.conf' 'systemctl restart rabbitmq-server'
}
works() { amqp_works; }
