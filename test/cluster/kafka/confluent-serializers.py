# SPDX-License-Identifier: Apache-2.0
"""Sends one value in each format through Confluent's serializers and Kafka, and prints what the deserializers return.

Runs in the directory with the schema files. Arguments: bootstrap server, registry URL, credentials, and topic prefix. With the
prefix "declared", the schemas are looked up instead of registered.
"""
import json
import sys
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict

sys.path.append('.')
from order_pb2 import Order

bootstrap, url, credentials, prefix = sys.argv[1:]
conf = {'auto.register.schemas': False} if prefix == 'declared' else None
writer, reader = (SchemaRegistryClient({'url': url, 'basic.auth.user.info': credentials}) for _ in range(2))
value = json.loads(Path('value').read_text())
formats = {
    'avro': (AvroSerializer(writer, Path('order.avsc').read_text(), conf=conf), AvroDeserializer(reader), value),
    'json': (JSONSerializer(Path('order.json').read_text(), writer, conf=conf), JSONDeserializer(None, schema_registry_client=reader), value),
    'protobuf': (ProtobufSerializer(Order, writer, conf), ProtobufDeserializer(Order, schema_registry_client=reader), Order(**value)),
}
producer = Producer({'bootstrap.servers': bootstrap})
consumer = Consumer({'bootstrap.servers': bootstrap, 'group.id': prefix})
for name, (serialize, deserialize, message) in formats.items():
    context = SerializationContext(f'{prefix}-{name}', MessageField.VALUE)
    producer.produce(context.topic, serialize(message, context), partition=0)
    producer.flush(60)
    consumer.assign([TopicPartition(context.topic, 0, 0)])
    received = deserialize(consumer.poll(60).value(), context)
    print(json.dumps(MessageToDict(received) if name == 'protobuf' else received))
consumer.close()
