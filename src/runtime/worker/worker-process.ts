// SPDX-License-Identifier: Apache-2.0
// The primary's handle on a worker: a child process of the same program that exits with its parent.
import { type ChildProcess, spawn } from 'node:child_process'
import { isOneFile } from '../program/program-files.ts'
import type { Taker } from './dealer.ts'
import type { DealtConnection } from './dealt-network.ts'
import type { FromWorker, ToWorker } from './messages.ts'

export interface WorkerFollower {
  told(message: FromWorker): void
  /** Called once, with the exit code or signal. */
  ended(how: string): void
}

export class WorkerProcess implements Taker<DealtConnection> {
  readonly #child: ChildProcess
  #hasEnded = false

  /** `option` is the flag that starts the program as a worker. The child inherits stdout and stderr. */
  constructor(option: string, follower: WorkerFollower) {
    const [, program = ''] = process.argv
    const words = isOneFile() ? [option] : [...process.execArgv, program, option]
    // JSON serialization would lose values such as Infinity.
    this.#child = spawn(process.execPath, words, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'], serialization: 'advanced' })
    const end = (how: string): void => {
      if (this.#hasEnded) return
      this.#hasEnded = true
      follower.ended(how)
    }
    this.#child.on('message', (message) => follower.told(message as FromWorker))
    this.#child.on('exit', (code, signal) => end(signal ?? `exit code ${code}`))
    // Only a failed spawn needs handling here; after a failed send, 'exit' follows.
    this.#child.on('error', ({ message }) => this.#child.pid === undefined && end(message))
  }

  tell(message: ToWorker): void {
    if (this.#child.connected) this.#child.send(message, ignore)
  }

  /** Keeps the socket open until the worker confirms receipt, so that it can be reassigned if the worker dies. */
  take(id: number, connection: DealtConnection): void {
    const message: ToWorker = { kind: 'client', id, listener: connection.listener }
    if (!this.#child.connected) return
    this.#child.send(message, connection.socket, { keepOpen: true }, ignore)
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}

const ignore = (): void => undefined
