# SPDX-License-Identifier: Apache-2.0
# Steady clients of librdkafka, with an idempotent producer. It makes its topic unless that is there.
import time

from confluent_kafka import Consumer, Producer, TopicPartition, KafkaError
from confluent_kafka.admin import AdminClient, NewTopic
from steady import BOOTSTRAP, CODECS, PARTITIONS, TOPIC, messages_until, run, tell, tell_message

COMMON = {"bootstrap.servers": BOOTSTRAP, "log_level": 0}


def fields_of(message):
    return message.partition(), message.offset(), message.value()


def on_delivery(error, message):
    if error:
        tell("failed", text=str(error))
    else:
        tell_message("acknowledged", *fields_of(message))


def on_error(error):
    if error.fatal():
        tell("failed", text=str(error))


def consume(ends):
    consumer = Consumer({**COMMON, "group.id": TOPIC, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 500, "error_cb": on_error})
    consumer.subscribe([TOPIC], on_assign=lambda _, assigned: tell("assigned", count=len(assigned)))
    while not ends.is_set():
        message = consumer.poll(0.1)
        if message is not None and not message.error():
            tell_message("consumed", *fields_of(message))
    consumer.close()


def produce(ends):
    producers = {codec: Producer({**COMMON, "enable.idempotence": True, "compression.type": codec, "error_cb": on_error}) for codec in CODECS}
    for codec, partition, value in messages_until(ends):
        producers[codec].produce(TOPIC, value, partition=partition, on_delivery=on_delivery)
        for producer in producers.values():
            producer.poll(0)
    for producer in producers.values():
        producer.flush()


def read_from(offset):
    reader = Consumer({**COMMON, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
    reader.assign([TopicPartition(TOPIC, partition, offset) for partition in range(PARTITIONS)])
    ended = set()
    while len(ended) < PARTITIONS:
        message = reader.poll(1)
        if message is None:
            continue
        if not message.error():
            yield fields_of(message)
        elif message.error().code() == KafkaError._PARTITION_EOF:
            ended.add(message.partition())
    reader.close()


def tell_leaders():
    tell("led", leaders=[partition.leader for partition in admin.list_topics(TOPIC, timeout=60).topics[TOPIC].partitions.values()])


admin = AdminClient(COMMON)
while len(admin.list_topics(timeout=60).brokers) < len(BOOTSTRAP.split(",")):
    time.sleep(0.1)
if TOPIC not in admin.list_topics(timeout=60).topics:
    admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3)])[TOPIC].result()
run(produce, consume, read_from, tell_leaders)
