// SPDX-License-Identifier: Apache-2.0
// A real Mosquitto process that persists sessions and messages across restarts.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../eventually.ts'
import { isListenedOn } from '../free-ports.ts'
import { freePort } from '../server-process.ts'

export const withoutMosquitto = spawnSync('mosquitto', ['-h']).error !== undefined && 'there is no mosquitto command here'

export class Mosquitto {
  readonly port: number
  readonly #config: string
  #process: ChildProcess | undefined

  private constructor(port: number, config: string) {
    this.port = port
    this.#config = config
  }

  static async start(directory: string, settings: readonly string[] = []): Promise<Mosquitto> {
    const port = await freePort()
    const config = join(directory, 'mosquitto.conf')
    // Without `user`, Mosquitto drops root privileges and cannot write to the directory.
    const kept = ['persistence true', `persistence_location ${directory}/`, 'max_queued_messages 0', 'user root']
    writeFileSync(config, [`listener ${port} 127.0.0.1`, 'allow_anonymous true', ...kept, ...settings, ''].join('\n'))
    return Mosquitto.startWith(config, port)
  }

  /** `port` is the last listener of the configuration file. */
  static async startWith(config: string, port: number): Promise<Mosquitto> {
    const mosquitto = new Mosquitto(port, config)
    await mosquitto.start()
    return mosquitto
  }

  /** Resolves when Mosquitto is listening. */
  async start(): Promise<void> {
    this.#process = spawn('mosquitto', ['-c', this.#config], { stdio: 'ignore' })
    await until(() => isListenedOn(this.port))
  }

  /** Stops Mosquitto gracefully, so that it saves its state, unless `signal` is SIGKILL. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const running = this.#process
    this.#process = undefined
    if (running === undefined || running.exitCode !== null) return
    running.kill(signal)
    await once(running, 'exit')
  }
}
