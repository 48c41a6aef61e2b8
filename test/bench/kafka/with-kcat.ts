// SPDX-License-Identifier: Apache-2.0
// kcat: a process for each member, and one for each partition that is produced to.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Close, Library, OnMessage, Sender, Target } from './library.ts'

/** kcat reads its input in blocks of this size, and sends nothing of a block that is not full. */
const LINE_BYTES = 1024
/** kcat commits a message that comes after the signal to end, and does not print it. So nothing is sent for this long before a member leaves. */
const QUIET_MS = 1_000
const DELIVERY = /Message delivered to partition \d+ \(offset (\d+)\)|Delivery failed.*/

export function withKcat({ brokers, topic }: Target): Library {
  const children: ChildProcessWithoutNullStreams[] = []
  let quiet: Promise<unknown> = Promise.resolve()
  process.on('exit', () => {
    for (const child of children) child.kill('SIGKILL')
  })

  /** -E keeps kcat running when no broker answers. */
  function start(words: readonly string[]): { child: ChildProcessWithoutNullStreams; ended: Promise<unknown> } {
    const child = spawn('kcat', ['-b', brokers.join(), '-E', ...words])
    children.push(child)
    return { child, ended: once(child, 'close') }
  }

  async function consume(words: readonly string[], onMessage: OnMessage): Promise<Close> {
    const { child, ended } = start(['-u', '-f', '%p %o %s\n', ...words])
    child.stderr.resume()
    createInterface(child.stdout).on('line', (line) => {
      const [partition, offset, value = ''] = line.split(' ', 3)
      onMessage(Number(partition), Number(offset), value)
    })
    return async () => {
      quiet = quiet.then(() => sleep(QUIET_MS)).then(() => child.kill() && ended)
      await quiet
    }
  }

  function producerOf(partition: number, codec: string): { send(value: string): Promise<number>; close: Close } {
    const { child, ended } = start(['-P', '-vvv', '-t', topic, '-p', String(partition), '-z', codec, '-X', 'enable.idempotence=true'])
    const waiting: { resolve(offset: number): void; reject(error: Error): void }[] = []
    createInterface(child.stderr).on('line', (line) => {
      const [told, offset] = DELIVERY.exec(line) ?? []
      if (offset !== undefined) waiting.shift()?.resolve(Number(offset))
      else if (told !== undefined) waiting.shift()?.reject(new Error(told))
    })
    return {
      send: (value) => {
        quiet = quiet.then(() => child.stdin.write(`${value.padEnd(LINE_BYTES - 1)}\n`))
        return new Promise((resolve, reject) => waiting.push({ resolve, reject }))
      },
      close: async () => {
        await quiet
        child.stdin.end()
        await ended
      },
    }
  }

  async function sender(): Promise<Sender> {
    const producers: ReturnType<typeof producerOf>[] = []
    return {
      isPipelined: true,
      send: (partition, codec, value) => {
        producers[partition] ??= producerOf(partition, codec)
        return producers[partition].send(value)
      },
      close: async () => void (await Promise.all(producers.map((producer) => producer.close()))),
    }
  }

  return {
    sender,
    join: (onMessage) => consume(['-X', 'auto.offset.reset=earliest', '-G', topic, topic], onMessage),
    readFrom: (_partitions, offset, onMessage) => consume(['-C', '-t', topic, '-o', String(offset)], onMessage),
  }
}
