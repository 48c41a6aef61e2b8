<?php
// SPDX-License-Identifier: Apache-2.0
// A publisher with php-amqplib's defaults that polls with basic.get, as Laravel does. See client-program.ts for its arguments and output.
require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Message\AMQPMessage;

[, $url, $run] = $argv;
$connection = new AMQPStreamConnection(parse_url($url, PHP_URL_HOST), parse_url($url, PHP_URL_PORT), 'guest', 'guest');
$channel = $connection->channel();
$channel->confirm_select();
$channel->set_ack_handler(fn ($message) => print("confirmed {$message->getBody()}\n"));
$channel->queue_declare('php', durable: true, auto_delete: false);
for ($count = 0; ; $count++) {
    $channel->basic_publish(new AMQPMessage("$run-$count"), 'php');
    $channel->wait_for_pending_acks();
    while ($message = $channel->basic_get('php')) {
        print("received {$message->getBody()}\n");
        $message->ack();
    }
    usleep(100_000);
}
