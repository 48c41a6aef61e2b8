# SPDX-License-Identifier: Apache-2.0
"""Consumes a topic in a group until it is killed. Prints 'OFFSET VALUE' for each message, and 'truncated' for a truncation.
Usage: consumer.py BOOTSTRAP TOPIC GROUP AUTO_OFFSET_RESET"""
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

bootstrap, topic, group, reset = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": reset, "enable.auto.commit": False,
                     "fetch.wait.max.ms": 100, "reconnect.backoff.max.ms": 500, "check.crcs": True, "log_level": 0})
[start] = consumer.committed([TopicPartition(topic, 0)], timeout=120)
if start.offset < 0:
    start.offset = OFFSET_BEGINNING
consumer.assign([start])
while True:
    message = consumer.poll(1)
    if message is None:
        continue
    if message.error() is None:
        print(message.offset(), message.value().decode(), flush=True)
    elif "truncation" in message.error().str():
        print("truncated", flush=True)
    else:
        print(message.error(), file=sys.stderr, flush=True)
