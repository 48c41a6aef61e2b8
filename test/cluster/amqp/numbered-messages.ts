// SPDX-License-Identifier: Apache-2.0
// Messages whose bodies are consecutive numbers, for tests of order and loss.
import assert from 'node:assert/strict'
import type { ConfirmChannel, Message, Options } from 'amqplib'
import { until } from '../eventually.ts'

export const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at)

export async function publishNumbers(
  channel: ConfirmChannel,
  queue: string,
  numbers: readonly number[],
  options: Options.Publish = {},
): Promise<void> {
  for (const number of numbers) channel.sendToQueue(queue, Buffer.from(String(number)), { persistent: true, ...options })
  await channel.waitForConfirms()
}

export const depthOf = async (channel: ConfirmChannel, queue: string): Promise<number> => (await channel.checkQueue(queue)).messageCount

/** Removes and returns the messages that are ready. */
export async function takeAll(channel: ConfirmChannel, queue: string): Promise<readonly Message[]> {
  const count = await depthOf(channel, queue)
  const messages: Message[] = []
  const { consumerTag } = await channel.consume(queue, (message) => message && messages.push(message), { noAck: true })
  await until(() => messages.length >= count)
  await channel.cancel(consumerTag)
  return messages
}

export const numbersOf = (messages: readonly Message[]): number[] => messages.map(({ content }) => Number(content.toString()))

export const takeNumbers = async (channel: ConfirmChannel, queue: string): Promise<number[]> => numbersOf(await takeAll(channel, queue))

/** At-least-once delivery in order: the first occurrences are exactly `expected`. Returns the number of repeats. */
export function assertInOrder(received: readonly number[], expected: readonly number[]): number {
  assert.deepEqual([...new Set(received)], expected)
  return received.length - expected.length
}
