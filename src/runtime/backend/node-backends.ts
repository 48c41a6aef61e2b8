// SPDX-License-Identifier: Apache-2.0
// The places in which archives are, reached by Node.js and by the clients that npm has for them.
import { resolve } from 'node:path'
import type { Backends, OutsideDirectory } from '#base/port/backends'
import { Slots } from '#base/slots'
import { NodeDirectory } from './node-directory.ts'

/** A call to a share that hangs keeps its thread of the pool, which has eight, or four when Node.js decides. All directories together get so many. */
const THREADS_OF_ALL = 3
/** One that hangs leaves the others a thread. */
const THREADS_OF_ONE = 2

export class NodeBackends implements Backends {
  readonly #threads = new Slots(THREADS_OF_ALL)
  /** By absolute path: opening a directory again gives it no more threads. */
  readonly #directories = new Map<string, OutsideDirectory>()

  directory(root: string): OutsideDirectory {
    const absolute = resolve(root)
    const own = new Slots(THREADS_OF_ONE)
    const directory =
      this.#directories.get(absolute) ??
      new NodeDirectory(absolute, { run: (signal, work) => own.run(signal, () => this.#threads.run(signal, work)) })
    this.#directories.set(absolute, directory)
    return directory
  }
}
