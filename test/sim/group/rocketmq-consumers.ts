// SPDX-License-Identifier: Apache-2.0
// Simulated RocketMQ consumers. Each runs until its connection ends, it crashes, or it is stopped.

import type { Message } from '#contract/proto/generated/rocketmq'
import { parseHandle } from '../../../src/protocol/rocketmq/consume/receipt-handle.ts'
import { pause } from '../kafka/kafka-client.ts'
import type { Delivery, GroupContext, GroupLedger } from './group-ledger.ts'
import { RocketmqClient } from './rocketmq-client.ts'

const PROCESSING_MS = 5
/** A poison job fails slowly in its last attempt, which leaves a push consumer time to prefetch. */
const LAST_ATTEMPT_MS = 300

export type Consumer = (context: GroupContext, group: GroupLedger, name: string, isStopped: () => boolean) => Promise<void>

interface Received extends Delivery {
  readonly message: Message
}

async function receive({ world }: GroupContext, client: RocketmqClient, group: GroupLedger, isPush: boolean): Promise<readonly Received[]> {
  const requestedAtMs = world.nowMs
  const received = (await client.receive(group.options, isPush)).map((message) => {
    const { queueOffset: offset = -1, deliveryAttempt: attempt = 0, receiptHandle = '' } = message.systemProperties
    return { message, job: group.jobOf(String(message.body)), offset, attempt, log: parseHandle(receiptHandle).log }
  })
  group.receive(received, requestedAtMs)
  return received
}

async function complete(client: RocketmqClient, group: GroupLedger, { job, message }: Received): Promise<void> {
  group.process(job)
  if (await client.acknowledge(group.options, message)) group.settle(job)
}

/** Processes each response as a whole. Its leases outlive its connection, so a crash is a timeout. */
export const simpleConsumer: Consumer = async (context, group, name, isStopped) => {
  const client = new RocketmqClient(context, name)
  while (client.isOpen && !isStopped()) {
    const batch = await receive(context, client, group, false)
    await pause(context, PROCESSING_MS)
    if (!batch.some(({ job }) => job.isPoison)) await Promise.all(batch.map((one) => complete(client, group, one)))
    else if (context.configuration.failure === 'release')
      await Promise.all(batch.map(({ message }) => client.release(group.options, message)))
  }
  client.close()
}

/** Keeps polling while its listener works through the prefetched messages, all of which a crash fails. */
export const pushConsumer: Consumer = async (context, group, name, isStopped) => {
  const client = new RocketmqClient(context, name)
  const { failure } = context.configuration
  const listen = async (one: Received): Promise<void> => {
    await pause(context, one.job.isPoison && one.attempt === group.options.attemptsMax ? LAST_ATTEMPT_MS : PROCESSING_MS)
    if (!client.isOpen) return
    if (!one.job.isPoison) await complete(client, group, one)
    else if (failure === 'crash') client.close()
    else if (failure === 'release') await client.release(group.options, one.message)
  }
  let listener = Promise.resolve()
  await client.joinAsPushConsumer(group.options)
  while (client.isOpen && !isStopped())
    for (const one of await receive(context, client, group, true))
      listener = listener.then(() => listen(one)).catch((error: unknown) => context.world.fail(error))
  await listener
  client.close()
}

export const deadLetterReader: Consumer = async (context, group, name, isStopped) => {
  const client = new RocketmqClient(context, name)
  const subscription = { name: 'auditors', topic: `%DLQ%${group.options.name}` }
  while (client.isOpen && !isStopped())
    for (const message of await client.receive(subscription, false)) {
      group.deadLetter(group.jobOf(String(message.body)))
      await client.acknowledge(subscription, message)
    }
  client.close()
}
