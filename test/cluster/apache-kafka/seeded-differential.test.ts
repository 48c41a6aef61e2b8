// SPDX-License-Identifier: Apache-2.0
// Seeded operations on records and transactions have the same effects as in Apache Kafka. KAFKA_SEED=n starts from another seed.
import { test } from 'node:test'
import { withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { Pair } from './differential/pair.ts'
import { RandomSteps } from './differential/random-steps.ts'
import { warmUp } from './differential/raw-requests.ts'

const FIRST_SEED = Number(process.env['KAFKA_SEED'] ?? 1)
const SEEDS = 6
const STEPS = 100

test('seeded operations get the same answers from Apache Kafka and three RobustMQ nodes', { skip: withoutJava }, async (context) => {
  const pair = await Pair.start(context, { area: 'seeded', robustmq: () => startKafkaCluster(context) })
  await warmUp(pair)
  const seeds = Array.from({ length: SEEDS }, (_, index) => FIRST_SEED + index)
  await Promise.all(seeds.map((seed) => pair.script(`seed ${seed}`, () => new RandomSteps(pair, seed).run(STEPS))))
  context.diagnostic(`${pair.comparisons} comparisons`)
  pair.verify()
})
