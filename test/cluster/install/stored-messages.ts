// SPDX-License-Identifier: Apache-2.0
// Publishes QoS 1 messages for an offline session with `robustmq pub`, and compares what `robustmq sub` receives in the end.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { EXECUTABLE } from '../server-process.ts'

const MESSAGES_PER_TOPIC = 100
const SESSION = ['-t', 'stored/#', '-q', '1', '-c', '-i', 'reader', '-x', '3600']

/** Runs `robustmq` behind a prefix such as `ip netns exec`. Resolves with its output, and rejects when it fails. */
export async function runOn(prefix: readonly string[], words: readonly string[], environment = {}, input = ''): Promise<string> {
  const [program = '', ...rest] = [...prefix, process.execPath, EXECUTABLE, ...words]
  const running = promisify(execFile)(program, rest, { env: { ...process.env, ...environment }, timeout: 180_000 })
  running.child.stdin?.end(input)
  return (await running).stdout
}

export interface Broker {
  /** The command prefix for the node's host. */
  readonly prefix: readonly string[]
  readonly port: number
}

const payloadsOf = (topic: string): readonly string[] => Array.from({ length: MESSAGES_PER_TOPIC }, (_, index) => `${topic} #${index}`)

export class StoredMessages {
  readonly #topics: string[] = []

  static async subscribe({ prefix, port }: Broker): Promise<StoredMessages> {
    await runOn(prefix, ['sub', '-p', String(port), ...SESSION, '-E'])
    return new StoredMessages()
  }

  async publish({ prefix, port }: Broker, label: string): Promise<void> {
    const topic = `stored/${label}`
    this.#topics.push(topic)
    await runOn(prefix, ['pub', '-p', String(port), '-t', topic, '-q', '1', '-l'], {}, `${payloadsOf(topic).join('\n')}\n`)
  }

  /** Every topic delivers exactly what was published, in order. */
  async verify({ prefix, port }: Broker): Promise<void> {
    const count = String(MESSAGES_PER_TOPIC * this.#topics.length)
    const lines = (await runOn(prefix, ['sub', '-p', String(port), ...SESSION, '-C', count, '-W', '60'])).split('\n')
    for (const topic of this.#topics)
      assert.deepEqual(
        lines.filter((line) => line.startsWith(`${topic} #`)),
        payloadsOf(topic),
      )
  }
}
