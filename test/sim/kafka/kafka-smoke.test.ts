// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { KafkaSimulation, SharedKafkaSimulation } from './kafka-simulation.ts'
import { runScriptedTransactions } from './scripted-transactions.ts'

const SINGLE_NODE = 3
const CLUSTER = 8

for (const seed of [SINGLE_NODE, 9, CLUSTER])
  it(`seed ${seed}: Kafka transactions process every input exactly once under faults`, async () => {
    const reached = await new KafkaSimulation({ seed }).run()
    assert.ok((reached.get('kafka.transformed') ?? 0) > 0)
  })

for (const seed of [SINGLE_NODE, CLUSTER])
  it(`seed ${seed}: shared partitions keep dense offsets under faults, and lose only trimmed and deleted records`, async () => {
    const reached = await new SharedKafkaSimulation({ seed }).run()
    for (const probe of ['kafka.transformed', 'kafka.shared.trimmed']) assert.ok((reached.get(probe) ?? 0) > 0, probe)
  })

for (const protocol of ['classic', 'kip890'] as const)
  for (const seed of [SINGLE_NODE, CLUSTER])
    it(`seed ${seed}, ${protocol}: of committed, aborted, late and fenced transactions, only the committed ones are read`, async () => {
      const reached = await new KafkaSimulation({ seed }).runScript((context) => runScriptedTransactions(context, protocol))
      for (const probe of [`${protocol}.committed`, `${protocol}.aborted`, 'fenced', 'late-request'])
        assert.ok(reached.has(`kafka.${probe}`), probe)
    })

it('a seed with Kafka clients gives the same run twice', async () => {
  const [first, second] = [new KafkaSimulation({ seed: 6 }), new KafkaSimulation({ seed: 6 })]
  await first.run()
  await second.run()
  assert.equal(first.world.trace.hash(), second.world.trace.hash())
})

it('a stopping broker answers ListOffsets for every partition', () =>
  assert.doesNotReject(new SharedKafkaSimulation({ seed: 607974015 }).run()))
