// SPDX-License-Identifier: Apache-2.0
// The lifetime of the nodes under test: one file or suite, or all files that run in this process.
import assert from 'node:assert/strict'
import type { ServerProcess } from '../../cluster/server-process.ts'
import { type NodesOptions, startNodes } from './nodes.ts'

export interface Fixture {
  /** Resolves with the ready nodes, the one that the tests talk to first. */
  acquire(): Promise<readonly ServerProcess[]>
  /** Follows every `acquire`, even one that failed. */
  release(): Promise<void>
}

/** Nodes that are started by `acquire`, and killed and removed by `release` or when the process exits. */
export class DedicatedFixture implements Fixture {
  readonly #options: NodesOptions
  /** Newest first, so that nodes are killed before their directory is removed. */
  readonly #cleanups: (() => Promise<void> | void)[] = []

  constructor(options: NodesOptions) {
    this.#options = options
    // An exit handler cannot wait, but each cleanup takes effect synchronously.
    process.once('exit', () => {
      for (const cleanup of this.#cleanups) void cleanup()
    })
  }

  acquire(): Promise<readonly ServerProcess[]> {
    return startNodes({ after: (cleanup) => void this.#cleanups.unshift(cleanup) }, this.#options)
  }

  async release(): Promise<void> {
    while (this.#cleanups.length > 0) await this.#cleanups.shift()?.()
  }
}

/** Nodes that files use in turn. Between files they run on without keeping the process alive. */
export class SharedFixture implements Fixture {
  readonly #owner: Fixture
  #nodes: readonly ServerProcess[] = []

  constructor(options: NodesOptions) {
    this.#owner = new DedicatedFixture(options)
  }

  async acquire(): Promise<readonly ServerProcess[]> {
    if (this.#nodes.length === 0) this.#nodes = await this.#owner.acquire()
    for (const node of this.#nodes) node.setReferenced(true)
    return this.#nodes
  }

  /** Fails if a node has died. After that, or after a failed start, the next file gets new nodes. */
  async release(): Promise<void> {
    const dead = this.#nodes.find((node) => !node.isRunning)
    if (dead !== undefined || this.#nodes.length === 0) {
      this.#nodes = []
      await this.#owner.release()
    }
    if (dead !== undefined) assert.fail(`a shared node ended with ${await dead.exited}:\n${dead.stderr}`)
    for (const node of this.#nodes) node.setReferenced(false)
  }
}
