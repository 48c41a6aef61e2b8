// SPDX-License-Identifier: Apache-2.0
// The primary's handle on a worker: a child process of the same program that exits with its parent.
import type { ChildProcess } from 'node:child_process'
import { spawnProgram } from '../program/own-program.ts'
import type { BalancerTarget } from './connection-balancer.ts'
import type { FromWorker, ToWorker } from './messages.ts'
import type { DelegatedConnection } from './primary-network.ts'

export interface WorkerHandler {
  onMessage(message: FromWorker): void
  /** Called once, with the exit code or signal. */
  onExit(how: string): void
}

export class WorkerProcess implements BalancerTarget<DelegatedConnection> {
  readonly #child: ChildProcess
  #hasEnded = false

  /** `option` is the flag that starts the program as a worker. The child inherits stdout and stderr. */
  constructor(option: string, handler: WorkerHandler) {
    // JSON serialization would lose values such as Infinity.
    this.#child = spawnProgram(option, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'], serialization: 'advanced' })
    const end = (how: string): void => {
      if (this.#hasEnded) return
      this.#hasEnded = true
      handler.onExit(how)
    }
    this.#child.on('message', (message) => handler.onMessage(message as FromWorker))
    this.#child.on('exit', (code, signal) => end(signal ?? `exit code ${code}`))
    // Only a failed spawn needs handling here; after a failed send, 'exit' follows.
    this.#child.on('error', ({ message }) => this.#child.pid === undefined && end(message))
  }

  send(message: ToWorker): void {
    if (this.#child.connected) this.#child.send(message, ignore)
  }

  /** Keeps the socket open until the worker confirms receipt, so that it can be reassigned if the worker dies. */
  take(id: number, connection: DelegatedConnection): void {
    const message: ToWorker = { kind: 'client', id, listener: connection.listener }
    if (!this.#child.connected) return
    this.#child.send(message, connection.socket, { keepOpen: true }, ignore)
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}

const ignore = (): void => undefined
