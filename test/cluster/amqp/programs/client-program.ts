// SPDX-License-Identifier: Apache-2.0
// Keeps a client program running, as a process supervisor would: when it exits, it is started again against the next live broker.
// A program is given a URL and a name for this run. It publishes RUN-0, RUN-1, ..., and prints `confirmed BODY` and `received BODY`.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { until } from '../../eventually.ts'
import { isListenedOn } from '../../free-ports.ts'
import { rememberLog } from '../../node-logs.ts'
import type { TestScope } from '../../server-process.ts'
import type { AmqpEndpoint } from '../amqp-nodes.ts'

export type CommandLine = (url: string, run: string) => readonly string[]

export class ClientProgram {
  readonly name: string
  readonly confirmed: string[] = []
  readonly received = new Set<string>()
  runs = 0
  #child: ChildProcess | undefined
  #isStopped = false
  #stderr = ''

  constructor(context: TestScope, name: string, brokers: readonly AmqpEndpoint[], commandLine: CommandLine) {
    this.name = name
    rememberLog(name, () => this.#stderr)
    const supervising = this.#supervise(brokers, commandLine)
    context.after(async () => {
      this.#isStopped = true
      this.#child?.kill('SIGKILL')
      await supervising
    })
  }

  async #supervise(brokers: readonly AmqpEndpoint[], commandLine: CommandLine): Promise<void> {
    let turn = 0
    const nextLiveBroker = async (): Promise<string | false> => {
      const { amqpPort, url } = brokers[turn++ % brokers.length] as AmqpEndpoint
      return (this.#isStopped || (await isListenedOn(amqpPort))) && url
    }
    for (let url = await until(nextLiveBroker); !this.#isStopped; url = await until(nextLiveBroker)) {
      const [program = '', ...words] = commandLine(url, `${this.name}${++this.runs}`)
      const child = spawn(program, words)
      this.#child = child
      child.stderr.on('data', (chunk) => {
        this.#stderr += chunk
      })
      createInterface(child.stdout).on('line', (line) => {
        const [event, body = ''] = line.split(' ')
        if (event === 'confirmed') this.confirmed.push(body)
        else if (event === 'received') this.received.add(body)
      })
      await once(child, 'exit')
    }
  }
}
