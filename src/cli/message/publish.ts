// SPDX-License-Identifier: Apache-2.0
// `robustmq pub`: publishes a string, a file or standard input.

import { sleep } from '#base/async/sleep'
import type { ParsedArgs } from '../options.ts'
import type { Address } from './connection.ts'
import { qosOf, usageError } from './message-options.ts'
import { messagePropertiesOf } from './message-properties.ts'
import type { Message, MessageShell, MqttClient } from './mqtt-client.ts'

const SOURCES: ReadonlyMap<string, string> = new Map([
  ['message', '-m TEXT'],
  ['file', '-f FILE'],
  ['stdin', '-s'],
  ['lines', '-l'],
  ['empty', '-n'],
])
const IN_FLIGHT_MAX = 100

/** Throws configInvalid unless there is a valid topic and exactly one payload source. */
export function messageOf(args: ParsedArgs, { topic: addressed }: Address): Omit<Message, 'payload'> {
  const sources = [...SOURCES.keys()].filter((key) => args.has(key))
  if (sources.length !== 1) throw usageError(`pub takes one of ${[...SOURCES.values()].join(', ')}`)
  const topic = args.text('topic') ?? addressed
  if (topic === undefined) throw usageError('pub needs a topic: -t TOPIC')
  if (topic === '' || /[+#\0]/.test(topic))
    throw usageError(`'${topic}' is not a valid topic: it must not be empty or contain the wildcards '+' and '#'`)
  return {
    topic,
    qos: qosOf(args, 'qos'),
    retain: args.has('retain'),
    properties: messagePropertiesOf(args, 'publish'),
  }
}

/** Returns the payloads in order. A file is read here, so that an error surfaces before connecting. */
export async function payloadsOf(args: ParsedArgs, shell: MessageShell): Promise<AsyncIterable<Buffer>> {
  if (args.has('lines')) return linesOf(shell.input())
  const path = args.text('file')
  const payload =
    path !== undefined
      ? await shell.readFile(path)
      : args.has('stdin')
        ? await readAll(shell.input())
        : Buffer.from(args.text('message') ?? '')
  return repeated(payload, args, shell)
}

/** Resolves when every message's QoS flow is complete. */
export async function publishAll(client: MqttClient, message: Omit<Message, 'payload'>, payloads: AsyncIterable<Buffer>): Promise<void> {
  const inFlight: Promise<void>[] = []
  for await (const payload of payloads) {
    const publishing = client.publish({ ...message, payload })
    // Avoids an unhandled rejection before the promise is awaited below.
    publishing.catch(() => undefined)
    inFlight.push(publishing)
    if (inFlight.length >= IN_FLIGHT_MAX) await inFlight.shift()
  }
  await Promise.all(inFlight)
}

async function* repeated(payload: Buffer, args: ParsedArgs, { clock }: MessageShell): AsyncGenerator<Buffer> {
  const delayMs = (args.number('repeatDelay') ?? 0) * 1000
  for (let count = args.number('repeat') ?? 1; count > 0; count--) {
    yield payload
    if (count > 1 && delayMs > 0) await sleep(clock, delayMs)
  }
}

async function readAll(chunks: AsyncIterable<Buffer>): Promise<Buffer> {
  const read: Buffer[] = []
  for await (const chunk of chunks) read.push(chunk)
  return Buffer.concat(read)
}

/** Yields lines without their terminators, including an unterminated last line. */
export async function* linesOf(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let partial: Buffer[] = []
  for await (const chunk of chunks) {
    let from = 0
    for (let end = chunk.indexOf(0x0a); end !== -1; end = chunk.indexOf(0x0a, from)) {
      const line = Buffer.concat([...partial, chunk.subarray(from, end)])
      yield line.at(-1) === 0x0d ? line.subarray(0, -1) : line
      partial = []
      from = end + 1
    }
    if (from < chunk.length) partial.push(chunk.subarray(from))
  }
  if (partial.length > 0) yield Buffer.concat(partial)
}
