# SPDX-License-Identifier: Apache-2.0
"""A member of the group 'billing' that copies 'orders' to 'invoices' in transactions, until its standard input ends.
Prints a line `TIME own|drop|lost PARTITION` for every change of its assignment.
Usage: migrating-member.py BOOTSTRAP NAME consumer|ASSIGNOR static|dynamic"""
import select
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, name, kind, membership = sys.argv[1:]
common = {"bootstrap.servers": bootstrap, "log_level": 0}
protocol = {"group.protocol": "consumer"} if kind == "consumer" else {"partition.assignment.strategy": kind, "heartbeat.interval.ms": 200}
instance = {"group.instance.id": name} if membership == "static" else {}
consumer = Consumer({**common, **protocol, **instance, "group.id": "billing", "client.id": name, "enable.auto.commit": False,
                     "auto.offset.reset": "earliest", "fetch.wait.max.ms": 100})
producer = Producer({**common, "transactional.id": name})
producer.init_transactions(120)


def report(event):
    def callback(_, partitions):
        for each in partitions:
            print(time.monotonic_ns() // 1000, event, each.partition, flush=True)
    return callback


def retried(call):
    while True:
        try:
            return call()
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


def copy(message):
    producer.begin_transaction()
    try:
        producer.produce("invoices", message.value())
        offsets = [TopicPartition(message.topic(), message.partition(), message.offset() + 1)]
        retried(lambda: producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 60))
        retried(lambda: producer.commit_transaction(60))
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise
        retried(lambda: producer.abort_transaction(60))
        consumer.seek(TopicPartition(message.topic(), message.partition(), message.offset()))


consumer.subscribe(["orders"], on_assign=report("own"), on_revoke=report("drop"), on_lost=report("lost"))
while not select.select([sys.stdin], [], [], 0)[0]:
    message = consumer.poll(0.1)
    if message is not None and message.error() is None:
        copy(message)
consumer.close()
