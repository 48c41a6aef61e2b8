// SPDX-License-Identifier: Apache-2.0
// A `SteadyClients` program for kcat or a Node.js library. Arguments: LIBRARY, the clients to tune (none|producers|all), then the common
// ones.
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '#base/error'
import { type Line, SEEK_OFFSET } from '../../cluster/kafka/steady-clients.ts'
import type { Close, Library, OnMessage, Sender, Target } from './library.ts'

const POLL_MS = 100

const [name = '', settings, bootstrap = '', topic = '', count, roundMs, ...codecs] = process.argv.slice(2)
const partitions = Array.from({ length: Number(count) }, (_, partition) => partition)
const numbers = { acknowledged: new Set<number>(), consumed: new Set<number>() }
/** The last acknowledged offset of each partition. */
const lastOffsets = new Map<number, number>()
let isProducing = true

async function load(target: Target): Promise<Library> {
  if (name === 'kcat') return (await import('./with-kcat.ts')).withKcat(target)
  if (name === 'kafkajs') return (await import('./with-kafkajs.ts')).withKafkajs(target)
  return (await import('./with-platformatic.ts')).withPlatformatic(target, name === 'platformatic' ? 'classic' : 'consumer')
}

function report(kind: Line['kind'], fields: Partial<Line> = {}): void {
  process.stdout.write(`${JSON.stringify({ kind, atMs: Math.round(performance.now()), ...fields })}\n`)
}

const reportRestart = (error: unknown): void => report('restarted', { text: messageOf(error) })

const onConsumed: OnMessage = (partition, offset, value) => {
  numbers.consumed.add(Number(value))
  report('consumed', { partition, offset, number: Number(value) })
}

/** Resolves with false if the send has failed permanently. */
async function send(sender: Sender, number: number): Promise<boolean> {
  const partition = number % partitions.length
  report('sent', { partition, number })
  try {
    const offset = await sender.send(partition, codecs[partition % codecs.length] ?? 'none', String(number))
    numbers.acknowledged.add(number)
    lastOffsets.set(partition, offset)
    report('acknowledged', { partition, offset, number })
    return true
  } catch (error) {
    report('refused', { text: messageOf(error) })
    return false
  }
}

/** Replaces a producer after a failed send, because it would reuse the sequence and its next message would be dropped as a duplicate. */
async function produce(library: Library): Promise<void> {
  for (let number = 0; isProducing; await sleep(POLL_MS)) {
    const sender = await library.sender().catch(() => undefined)
    for (let isSound = true; sender !== undefined && isSound && isProducing; number++) {
      const sending = send(sender, number)
      if (sender.isPipelined !== true) isSound = await sending
      if (number % partitions.length === 0) await sleep(Number(roundMs))
    }
    await sender?.close().catch(() => {})
  }
}

async function readFrom(library: Library, kind: 'stored' | 'sought', from: number): Promise<void> {
  const open = new Set(partitions)
  const close = await library.readFrom(partitions, from, (partition, offset, value) => {
    report(kind, { partition, offset, number: Number(value) })
    if (offset === lastOffsets.get(partition)) open.delete(partition)
  })
  while (open.size > 0) await sleep(POLL_MS)
  await close()
}

async function main(): Promise<void> {
  process.on('SIGTERM', () => process.exit())
  const library = await load({
    brokers: bootstrap.split(','),
    topic,
    tuned: { producers: settings !== 'none', consumers: settings === 'all' },
  })
  const join = (): Promise<Close> => library.join(onConsumed, reportRestart)
  const leave = (member: Promise<Close> | undefined): Promise<void> | undefined => member?.then((close) => close()).catch(reportRestart)
  const producing = produce(library)
  const members = [join(), join()]
  for await (const line of createInterface(process.stdin)) {
    if (line === 'join') members.push(join())
    else void leave(members.shift())
  }
  isProducing = false
  await producing
  await Promise.all([readFrom(library, 'stored', 0), readFrom(library, 'sought', SEEK_OFFSET)])
  while (![...numbers.acknowledged].every((number) => numbers.consumed.has(number))) await sleep(POLL_MS)
  await Promise.all(members.map(leave))
  report('done')
}

await main()
