# SPDX-License-Identifier: Apache-2.0
# An idempotent producer and a group of two consumers (librdkafka) under light load, until the standard input ends. Then the log is read from its beginning.
# Each message is a number, and all that happens is printed as a line of JSON.
import json
import sys
import threading
import time

from confluent_kafka import Consumer, Producer, TopicPartition, KafkaError
from confluent_kafka.admin import AdminClient, NewTopic

BOOTSTRAP, TOPIC, PARTITIONS = sys.argv[1], sys.argv[2], int(sys.argv[3])
COMMON = {"bootstrap.servers": BOOTSTRAP, "log_level": 0}
printing = threading.Lock()
producing_ends = threading.Event()
consuming_ends = threading.Event()
acknowledged = set()
consumed = set()


def tell(kind, **fields):
    with printing:
        print(json.dumps({"kind": kind, "atMs": int(time.monotonic() * 1000), **fields}), flush=True)


def tell_message(kind, message):
    tell(kind, partition=message.partition(), offset=message.offset(), number=int(message.value()))


def on_delivery(error, message):
    if error:
        tell("failed", text=str(error))
    else:
        acknowledged.add(message.value())
        tell_message("acknowledged", message)


def on_error(error):
    if error.fatal():
        tell("failed", text=str(error))


def consume():
    consumer = Consumer({**COMMON, "group.id": "steady", "auto.offset.reset": "earliest", "auto.commit.interval.ms": 500, "error_cb": on_error})
    consumer.subscribe([TOPIC], on_assign=lambda _, assigned: tell("assigned", count=len(assigned)))
    while not consuming_ends.is_set():
        message = consumer.poll(0.1)
        if message is not None and not message.error():
            consumed.add(message.value())
            tell_message("consumed", message)
    consumer.close()


def produce():
    producer = Producer({**COMMON, "enable.idempotence": True, "error_cb": on_error})
    number = 0
    while not producing_ends.wait(0.05):
        for partition in range(PARTITIONS):
            producer.produce(TOPIC, str(number).encode(), partition=partition, on_delivery=on_delivery)
            tell("sent", partition=partition, number=number)
            number += 1
        producer.poll(0)
    producer.flush()


def read_log():
    reader = Consumer({**COMMON, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
    reader.assign([TopicPartition(TOPIC, partition, 0) for partition in range(PARTITIONS)])
    ended = set()
    while len(ended) < PARTITIONS:
        message = reader.poll(1)
        if message is None:
            continue
        if not message.error():
            tell_message("stored", message)
        elif message.error().code() == KafkaError._PARTITION_EOF:
            ended.add(message.partition())
    reader.close()


admin = AdminClient(COMMON)
while len(admin.list_topics(timeout=60).brokers) < len(BOOTSTRAP.split(",")):
    time.sleep(0.1)
admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3)])[TOPIC].result()
producer_thread = threading.Thread(target=produce, daemon=True)
consumer_threads = [threading.Thread(target=consume, daemon=True) for _ in range(2)]
for thread in [producer_thread, *consumer_threads]:
    thread.start()
while len(acknowledged) < 2 * PARTITIONS:
    time.sleep(0.1)
tell("led", leaders=[partition.leader for partition in admin.list_topics(TOPIC, timeout=60).topics[TOPIC].partitions.values()])
sys.stdin.read()
producing_ends.set()
producer_thread.join()
while not acknowledged <= consumed:
    time.sleep(0.1)
consuming_ends.set()
read_log()
for thread in consumer_threads:
    thread.join()
tell("done")
