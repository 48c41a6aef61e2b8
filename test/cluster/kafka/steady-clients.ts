// SPDX-License-Identifier: Apache-2.0
// Runs a program in which a producer and a consumer group work under light load, and records its output. Each message is a number.
//
// The program is called with BOOTSTRAP TOPIC PARTITIONS ROUND_MS CODEC…, as in `Load`; the group has the name of the topic. It begins with
// two members, and takes the lines `join` and `leave`. When its input ends it lets the group catch up and leave, and then reads each
// partition from its beginning and from `SEEK_OFFSET`.
import { spawn } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { TestScope } from '../server-process.ts'

export const PYTHON = '/usr/bin/python3'
export const PARTITIONS = [0, 1, 2, 3, 4, 5]
/** Must match `steady.py`. */
export const SEEK_OFFSET = 7

/** -B keeps Python from writing bytecode next to the sources. */
const pythonProgram = (name: string): readonly string[] => [
  PYTHON,
  '-B',
  fileURLToPath(new URL(`../../../../test/cluster/kafka/steady/${name}`, import.meta.url)),
]
export const CONFLUENT_PROGRAM = pythonProgram('with-confluent-kafka.py')
export const KAFKA_PYTHON_PROGRAM = pythonProgram('with-kafka-python.py')

/** `refused`: a send failed permanently. `restarted`: a consumer failed and was restarted. `failed`: the program cannot continue. */
export interface Line {
  readonly kind:
    | ('sent' | 'acknowledged' | 'refused' | 'consumed' | 'stored' | 'sought')
    | ('assigned' | 'led' | 'restarted' | 'failed' | 'done')
  readonly atMs: number
  readonly partition: number
  readonly offset: number
  readonly number: number
  readonly count?: number
  readonly leaders?: readonly number[]
  readonly text?: string
}

export interface Load {
  readonly bootstrap: string
  readonly topic: string
  /** The duration of a round, which sends one message to each partition. */
  readonly roundMs: number
  /** Compression codecs, assigned to the partitions round-robin. */
  readonly codecs: readonly string[]
}

export class SteadyClients {
  readonly #lines: Line[] = []
  readonly #changes = new EventEmitter()
  readonly #child
  #failure: string | undefined

  constructor(context: TestScope, program: readonly string[], { bootstrap, topic, roundMs, codecs }: Load) {
    const [command = '', ...words] = [...program, bootstrap, topic, String(PARTITIONS.length), String(roundMs), ...codecs]
    this.#child = spawn(command, words, { stdio: ['pipe', 'pipe', 'inherit'] })
    context.after(() => void this.#child.kill())
    // The program's exit is reported below.
    this.#child.stdin.on('error', () => {})
    createInterface(this.#child.stdout).on('line', (text) => {
      const line: Line = JSON.parse(text)
      this.#lines.push(line)
      if (line.kind === 'failed') this.#failure = line.text
      if (line.kind !== 'sent') this.#changes.emit('changed')
    })
    this.#child.on('close', (code) => {
      this.#failure ??= `the clients have ended with ${code}`
      this.#changes.emit('changed')
    })
  }

  lines(kind: Line['kind'], partition?: number): readonly Line[] {
    return this.#lines.filter((line) => line.kind === kind && (partition === undefined || line.partition === partition))
  }

  async until(isSo: (line: Line) => boolean): Promise<Line> {
    for (let at = 0; ; await once(this.#changes, 'changed')) {
      for (; at < this.#lines.length; at++) if (isSo(this.#lines[at] as Line)) return this.#lines[at] as Line
      if (this.#failure !== undefined) throw new Error(this.#failure)
    }
  }

  /** Resolves when a new message has been produced to each partition and consumed by the group. */
  async untilProgress(): Promise<void> {
    const last = (this.lines('sent').at(-1)?.number ?? 0) + 2 * PARTITIONS.length
    for (const kind of ['acknowledged', 'consumed'])
      for (const partition of PARTITIONS)
        await this.until((line) => line.kind === kind && line.partition === partition && line.number > last)
  }

  /** A member joins the group, or its oldest leaves. */
  changeGroup(change: 'join' | 'leave'): void {
    this.#child.stdin.write(`${change}\n`)
  }

  async finish(): Promise<void> {
    this.#child.stdin.end()
    await this.until(({ kind }) => kind === 'done')
  }

  /** The time of the newest line, by the clock of the program. */
  get nowMs(): number {
    return this.#lines.at(-1)?.atMs ?? 0
  }

  /** The longest gap between events of this kind on any partition. Counts only gaps that ended after `sinceMs`. */
  longestPauseMs(kind: Line['kind'], sinceMs = 0): number {
    const pauses = PARTITIONS.flatMap((partition) =>
      this.lines(kind, partition).map(({ atMs }, at, all) => (atMs > sinceMs ? atMs - (all[at - 1]?.atMs ?? atMs) : 0)),
    )
    return pauses.reduce((longest, ms) => Math.max(longest, ms), 0)
  }
}
