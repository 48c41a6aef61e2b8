// SPDX-License-Identifier: Apache-2.0
// Numbered AMQP messages with large, incompressible bodies, which are verified without being remembered.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { ConfirmChannel, Message, Options } from 'amqplib'
import { noise } from '../../suite/pack-store.ts'

export const BODY_BYTES = 32 * 1024
const OFFSETS = 1_000_003
const NOISE = noise(1, OFFSETS + BODY_BYTES)
const PREFETCH = 200

export const bodyOf = (id: number, bytes = BODY_BYTES): Buffer => NOISE.subarray((id * 7919) % OFFSETS).subarray(0, bytes)

/** Verifies the body. */
export function idOf({ content, properties }: Message): number {
  const id = Number(properties.messageId)
  assert.ok(content.equals(bodyOf(id, Number(properties.type))), `message ${id} has another body`)
  return id
}

export interface Publishing extends Pick<Options.Publish, 'priority'> {
  readonly bytes?: number
  readonly onConfirmed?: (id: number) => void
}

/** Publishes the ids in [from, to). Rejects if one is refused, or the channel closes. */
export async function publishIds(
  channel: ConfirmChannel,
  queue: string,
  from: number,
  to: number,
  options: Publishing = {},
): Promise<void> {
  const { bytes = BODY_BYTES, onConfirmed, ...properties } = options
  const closed = new AbortController()
  const onClose = (): void => closed.abort()
  channel.once('close', onClose)
  for (let id = from; id < to; id++) {
    const message = { ...properties, persistent: true, messageId: String(id), type: String(bytes) }
    if (!channel.sendToQueue(queue, bodyOf(id, bytes), message, (error) => error === null && onConfirmed?.(id)))
      await once(channel, 'drain', closed)
  }
  await channel.waitForConfirms()
  channel.off('close', onClose)
}

/** Acknowledges messages until `onMessage` returns true, then closes the channel. Resolves early if the channel is lost. */
export async function consumeUntil(channel: ConfirmChannel, queue: string, onMessage: (message: Message) => boolean): Promise<void> {
  await channel.prefetch(PREFETCH)
  await new Promise<void>((resolve, reject) => {
    let isDone = false
    channel.on('close', resolve)
    const take = (message: Message | null): void => {
      if (message === null || isDone) return
      try {
        isDone = onMessage(message)
        channel.ack(message)
        if (isDone) channel.close().catch(resolve)
      } catch (error) {
        reject(error)
      }
    }
    channel.consume(queue, take).catch(reject)
  })
}

/** Consumes the next messages, and closes the channel. */
export async function takeIds(channel: ConfirmChannel, queue: string, count: number): Promise<readonly number[]> {
  const ids: number[] = []
  await consumeUntil(channel, queue, (message) => ids.push(idOf(message)) === count)
  return ids
}
