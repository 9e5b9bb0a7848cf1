# RabbitMQ, and the Erlang that it runs on.
labels healthy ordinary settle=120
setup() { serve_amqp; offer_updates rabbitmq-server erlang-base; }
works() { amqp_works; }
