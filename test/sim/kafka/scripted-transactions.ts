// SPDX-License-Identifier: Apache-2.0
// One transaction of each kind in a fixed order. Unlike a seed's workload, what it reaches does not depend on the product's timing.
import assert from 'node:assert/strict'
import { type ClientContext, KafkaClient } from './kafka-client.ts'
import type { Partition } from './kafka-ledger.ts'
import { InstanceEnded, TransactionalProducer } from './producer.ts'

/** The classic producer holds a late batch for the first partition until its marker is written, and sends one for the second late. */
const FIRST: Partition = { topic: 'output', index: 0 }
const SECOND: Partition = { topic: 'output', index: 1 }
/** Longer than the script, so that no transaction times out. */
const TRANSACTION_TIMEOUT_MS = 600_000

/** Resolves with the values that were committed, by partition and then in order. */
export async function runScriptedTransactions(given: ClientContext, protocol: 'classic' | 'kip890'): Promise<readonly string[]> {
  const context = { ...given, configuration: { ...given.configuration, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS } }
  const start = async (name: string): Promise<TransactionalProducer> => {
    const producer = new TransactionalProducer(new KafkaClient(context, name), 'scripted', protocol === 'kip890')
    await producer.initialize()
    return producer
  }
  const write = async (producer: TransactionalProducer, text: string, isLate = false): Promise<readonly string[]> => {
    await producer.begin()
    const records = [FIRST, SECOND].map((partition) => context.ledger.create('scripted', partition, text))
    for (const record of records) await producer.send(record.partition, [record], isLate)
    return records.map(({ value }) => value)
  }

  const zombie = await start('zombie')
  const first = await write(zombie, 'committed')
  await zombie.end(true)
  await write(zombie, 'aborted')
  await zombie.end(false)
  await write(zombie, 'delayed in the network', true)
  await zombie.end(false)
  await write(zombie, 'fenced')

  const successor = await start('successor')
  await assert.rejects(zombie.end(true), InstanceEnded)
  const last = await write(successor, 'committed by the successor')
  await successor.end(true)
  return [first[0], last[0], first[1], last[1]].filter((value) => value !== undefined)
}
