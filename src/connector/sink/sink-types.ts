// SPDX-License-Identifier: Apache-2.0
// The registry of sink types.
import { CLICKHOUSE_SINK } from './clickhouse/clickhouse-sink.ts'
import { ELASTICSEARCH_SINK } from './elasticsearch/elasticsearch-sink.ts'
import { FILE_SINK } from './file/file-sink.ts'
import { DIRECTORY_SINK } from './files/directory-sink.ts'
import { S3_SINK } from './files/s3-sink.ts'
import { HTTP_SINK } from './http/http-sink.ts'
import { INFLUXDB_SINK } from './influxdb/influxdb-sink.ts'
import { KAFKA_SINK } from './kafka/kafka-sink.ts'
import { MONGODB_SINK } from './mongodb/mongodb-sink.ts'
import { MQTT_SINK } from './mqtt/mqtt-sink.ts'
import { MYSQL_SINK } from './mysql/mysql-sink.ts'
import { POSTGRESQL_SINK } from './postgresql/postgresql-sink.ts'
import { RABBITMQ_SINK } from './rabbitmq/rabbitmq-sink.ts'
import { REDIS_SINK } from './redis/redis-sink.ts'
import { REPUBLISH_SINK } from './republish/republish-sink.ts'
import type { SinkType } from './sink.ts'

export const SINK_TYPES: readonly SinkType[] = Object.freeze([
  HTTP_SINK,
  MQTT_SINK,
  KAFKA_SINK,
  POSTGRESQL_SINK,
  MYSQL_SINK,
  REDIS_SINK,
  RABBITMQ_SINK,
  MONGODB_SINK,
  INFLUXDB_SINK,
  ELASTICSEARCH_SINK,
  CLICKHOUSE_SINK,
  S3_SINK,
  DIRECTORY_SINK,
  FILE_SINK,
  REPUBLISH_SINK,
])

export const sinkTypeOf = (type: string): SinkType | undefined => SINK_TYPES.find((known) => known.type === type)
