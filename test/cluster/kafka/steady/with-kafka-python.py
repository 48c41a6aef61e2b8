# SPDX-License-Identifier: Apache-2.0
# Steady clients of kafka-python. Its producer is not idempotent, and does not retry.
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError
from steady import BOOTSTRAP, CODECS, PARTITIONS, TOPIC, messages_until, run, tell, tell_message


def polled(consumer):
    return [(record.partition, record.offset, record.value) for records in consumer.poll(100).values() for record in records]


def consume(ends):
    consumer = KafkaConsumer(TOPIC, bootstrap_servers=BOOTSTRAP, group_id=TOPIC, auto_offset_reset="earliest")
    while not ends.is_set():
        try:
            for message in polled(consumer):
                tell_message("consumed", *message)
        except KafkaError as error:
            tell("restarted", text=repr(error))
    consumer.close()


def produce(ends):
    producers = {codec: KafkaProducer(bootstrap_servers=BOOTSTRAP, compression_type=None if codec == "none" else codec) for codec in CODECS}
    for codec, partition, value in messages_until(ends):
        sending = producers[codec].send(TOPIC, value, partition=partition)
        sending.add_callback(lambda value, place: tell_message("acknowledged", place.partition, place.offset, value), value)
        sending.add_errback(lambda error: tell("refused", text=type(error).__name__))
    for producer in producers.values():
        producer.close()


def read_from(offset):
    reader = KafkaConsumer(bootstrap_servers=BOOTSTRAP)
    partitions = [TopicPartition(TOPIC, partition) for partition in range(PARTITIONS)]
    reader.assign(partitions)
    for partition in partitions:
        reader.seek(partition, offset)
    ends = reader.end_offsets(partitions)
    while any(reader.position(partition) < end for partition, end in ends.items()):
        yield from polled(reader)
    reader.close()


run(produce, consume, read_from)
