// SPDX-License-Identifier: Apache-2.0
// Starts the child processes of rescues, each with a directory of its own below the node's data, and removes what they leave.
import type { LoadedConfig } from '#base/config/load'
import { ChildCalls, removeTree } from '#runtime'
import { RESCUE_OPTION } from '../arguments.ts'
import { type CopyCalls, type CopyProcess, type CopySetup, remote } from './copy-calls.ts'

export class CopyProcesses {
  readonly #directory: string
  readonly #running: () => LoadedConfig

  constructor(dataPath: string, running: () => LoadedConfig) {
    this.#directory = `${dataPath}/rescue-scratch`
    this.#running = running
  }

  /** Removes the directories that a crash has left. Call it while no rescue runs. */
  clean(): Promise<void> {
    return removeTree(this.#directory)
  }

  /** One at a time. `name` must be new, because the child of a node that has crashed may not have ended yet. */
  async launch(name: string, setup: Pick<CopySetup, 'tenant' | 'request'>): Promise<CopyProcess> {
    let child = new ChildCalls(RESCUE_OPTION)
    let isClosed = false
    const copy = remote<CopyCalls>((method, values) => child.call(method, values))
    const configure = () => copy.configure({ ...setup, settings: this.#running().settings, directory: `${this.#directory}/${name}` })
    const restart = async (): Promise<void> => {
      await child.kill()
      if (!isClosed) child = new ChildCalls(RESCUE_OPTION)
      await configure()
    }
    const close = async (): Promise<void> => {
      isClosed = true
      await child.kill()
      await this.clean()
    }
    await configure()
    return { copy, restart, close }
  }
}
