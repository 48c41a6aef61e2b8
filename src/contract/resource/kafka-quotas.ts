// SPDX-License-Identifier: Apache-2.0
// Declares Kafka's client quotas.
import * as z from 'zod'
import { resource } from './resource.ts'

const RATE = z.number().positive().optional()
/** Kafka allows any 64-bit integer, and `z.int()` only 53 bits. */
const BYTE_RATE = z.number().positive().refine(Number.isInteger, 'expected a whole number').optional()

export const KAFKA_QUOTAS = resource({
  name: 'kafka-quotas',
  noun: 'Kafka quota',
  id: 'KafkaQuota',
  path: '/kafka/quotas',
  tag: 'Kafka',
  key: {
    entity: z
      .string()
      .describe('user=NAME, client-id=NAME, or both with a comma between. <default> stands for any name. Write "%" as %25, and "," as %2C.')
      .meta({ examples: ['user=ann'] }),
  },
  settings: {
    producerByteRate: BYTE_RATE.describe('Bytes per second that the clients may produce on each broker.'),
    consumerByteRate: BYTE_RATE.describe('Bytes per second that the clients may fetch from each broker.'),
    requestPercentage: RATE.describe("Percentage of a broker's time that their requests may take."),
    controllerMutationRate: RATE.describe('Partitions per second that the clients may create or delete.'),
  },
  role: 'admin',
  risk: 'none',
  tenancy: 'per-tenant',
  allowsNul: true,
  operations: {
    list: { summary: 'List client quotas' },
    show: { summary: 'Show a client quota' },
    put: {
      summary: 'Create or replace a client quota',
      example: { producerByteRate: 1_048_576 },
      ctl: { example: 'user=ann --producer-byte-rate 1MiB' },
    },
    delete: { summary: 'Delete a client quota' },
  },
  ctl: {
    task: 'Kafka',
    names: { producerByteRate: 'producer-byte-rate BYTES', consumerByteRate: 'consumer-byte-rate BYTES' },
    columns: [
      ...['ENTITY entity', 'PRODUCE producerByteRate bytes', 'FETCH consumerByteRate bytes', 'REQUEST_% requestPercentage'],
      'MUTATIONS controllerMutationRate',
    ],
  },
})
