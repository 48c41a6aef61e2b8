# SPDX-License-Identifier: Apache-2.0
"""A producer or consumer that exchanges JSON lines with kafka.ts.

    kafka-client.py BOOTSTRAP USER PASSWORD produce TRANSACTIONAL-ID
    kafka-client.py BOOTSTRAP USER PASSWORD consume GROUP TOPIC...
"""
import json
import os
import sys

from confluent_kafka import Consumer, KafkaException, Producer

bootstrap, user, password, mode, name, *topics = sys.argv[1:]
COMMON = {
    "bootstrap.servers": bootstrap,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": user,
    "sasl.password": password,
    "topic.metadata.refresh.interval.ms": 10000,
    "reconnect.backoff.max.ms": 2000,
}


def write(value):
    print(json.dumps(value), flush=True)


def retried(call):
    while True:
        try:
            return call(30)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def produce():
    producer = Producer({**COMMON, "enable.idempotence": True, "retry.backoff.ms": 500, **({"transactional.id": name} if name else {})})
    if name:
        retried(producer.init_transactions)
    write("ready")
    for batch in map(json.loads, sys.stdin):
        errors = []
        if name:
            producer.begin_transaction()
        for topic, partition, key, value in batch["records"]:
            producer.produce(topic, value, key, partition=partition, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        if errors != [None] * len(batch["records"]):
            raise KafkaException(errors)
        if name:
            retried(producer.abort_transaction if batch["aborts"] else producer.commit_transaction)
        write("aborted" if batch["aborts"] else "acknowledged")


def consume():
    consumer = Consumer(
        {
            **COMMON,
            "group.id": name,
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed",
            "enable.auto.offset.store": False,
            "session.timeout.ms": 10000,
            "fetch.wait.max.ms": 2000,
            "check.crcs": True,
        }
    )
    consumer.subscribe(topics)
    write("ready")
    parent = os.getppid()
    while os.getppid() == parent:
        message = consumer.poll(1)
        if message is None or message.error():
            continue
        write({"topic": message.topic(), "payload": message.value().decode(), "record": f"{message.partition()}/{message.offset()}"})
        consumer.store_offsets(message)


{"produce": produce, "consume": consume}[mode]()
