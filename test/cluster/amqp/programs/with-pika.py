# SPDX-License-Identifier: Apache-2.0
# A publisher and consumer with pika's defaults. See client-program.ts for its arguments and output.
import itertools
import sys

import pika

url, run = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(url))
channel = connection.channel()


def on_message(_channel, delivery, _properties, body):
    print("received", body.decode(), flush=True)
    channel.basic_ack(delivery.delivery_tag)


channel.confirm_delivery()
channel.queue_declare("pika", durable=True)
channel.basic_consume("pika", on_message)
for count in itertools.count():
    channel.basic_publish("pika", "", f"{run}-{count}")
    print(f"confirmed {run}-{count}", flush=True)
    connection.sleep(0.1)
