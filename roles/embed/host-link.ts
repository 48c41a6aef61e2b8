// SPDX-License-Identifier: Apache-2.0
// An embedded node's IPC channel to its host. The node stops when the channel closes.
import { once } from 'node:events'
import { mkdirSync, rmSync } from 'node:fs'
import type { NodePorts } from './api.d.cts'
import type { Setup, ToHost } from './messages.ts'

export class HostLink {
  #isReady = false

  /** Undefined if the process has no host. */
  static open(): HostLink | undefined {
    return process.connected ? new HostLink() : undefined
  }

  async receiveSetup(): Promise<Setup> {
    // Before the node handles signals, it has nothing to shut down.
    process.once('disconnect', () => process.emit('SIGTERM', 'SIGTERM') || process.exit())
    const [serialized] = await once(process, 'message')
    const setup = JSON.parse(serialized as string) as Setup
    mkdirSync(setup.temporaryDirectory, { mode: 0o700 })
    process.once('exit', () => process.connected || rmSync(setup.temporaryDirectory, { recursive: true, force: true }))
    return setup
  }

  ready(ports: NodePorts): void {
    this.#isReady = true
    this.#send({ kind: 'ready', ports })
  }

  /** Returns whether the host shows the problem at once, by rejecting `startNode`. */
  report(text: string): boolean {
    this.#send({ kind: 'problem', text })
    return !this.#isReady
  }

  #send(message: ToHost): void {
    // If sending fails, 'disconnect' follows.
    process.send?.(message, undefined, {}, () => undefined)
  }
}
