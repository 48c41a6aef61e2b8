// SPDX-License-Identifier: Apache-2.0
// The `kafka-mirror` connector type. The Kafka protocol does the copying, behind a `MirrorGateway`.
import * as z from 'zod'
import type { MirrorSpec } from '#contract/client/kafka-mirror'
import { CLUSTER_SECRETS, CLUSTER_SETTINGS, remoteClusterOf } from '../../sink/kafka/cluster-settings.ts'
import type { MirrorType } from '../source.ts'

const TOPICS = z.string().regex(/^[\w.*-]{1,249}$/, 'expected a Kafka topic, in which "*" stands for any text')
const GROUPS = z.string().min(1).max(249)

const { brokers, hops_max: _, ...CONNECTION } = CLUSTER_SETTINGS.shape

const SETTINGS = z.strictObject({
  brokers,
  filter: z
    .union([TOPICS, z.array(TOPICS).min(1).max(1000)])
    .describe('Kafka topics: a name, or a list of them. "*" stands for any text, and omits internal topics.')
    .meta({ examples: ['orders*'] }),
  groups: z
    .union([GROUPS, z.array(GROUPS).max(1000)])
    .default('*')
    .describe('The groups whose offsets are copied: a name, or a list of them. "*" stands for any text.'),
  ...CONNECTION,
})

export const KAFKA_MIRROR: MirrorType = {
  type: 'kafka-mirror',
  summary: 'Copies topics of a Kafka cluster with their offsets and group positions, for moving to this cluster.',
  schema: SETTINGS,
  secrets: CLUSTER_SECRETS,
  specOf: (settings: z.output<typeof SETTINGS>, name): MirrorSpec => ({
    name,
    source: remoteClusterOf(settings, name),
    topics: [settings.filter].flat(),
    groups: [settings.groups].flat(),
  }),
}
