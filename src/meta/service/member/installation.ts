// SPDX-License-Identifier: Apache-2.0
// The program version that created this installation. A new installation stores it before its first node registers, so one with
// registered nodes and no stored version comes from 0.2.0 or earlier, however its first start was interrupted (D-2600).
import { decodeClusterVersion, encodeClusterVersion } from '../../codec/cluster-version-codec.ts'
import { itemOf } from '../../codec/kv-codec.ts'
import { transactKv } from '../../command/kv-command.ts'
import type { GroupClient } from '../group-client.ts'

const KEY = Buffer.from('created-at-version')

export class Installation {
  readonly #root: GroupClient
  readonly #programVersion: number
  #version = 0

  constructor(root: GroupClient, programVersion: number) {
    this.#root = root
    this.#programVersion = programVersion
  }

  /** 0 for a release that did not store it, and until `load` has resolved. */
  get version(): number {
    return this.#version
  }

  /** Reads the local replica, which must have caught up since the node started. Resolves with whether `record` has work to do. */
  async load(): Promise<boolean> {
    const { kv, keys } = this.#root
    // In this order, because another node may store the version and register in between.
    const nodes = await kv.scan({ ...keys.nodes(), limit: 1 })
    const stored = await kv.get(keys.kvPair(KEY))
    const isNew = stored === undefined && nodes.length === 0
    if (stored === undefined) this.#version = isNew ? this.#programVersion : 0
    else this.#version = decodeClusterVersion(itemOf(KEY, stored).value)
    return isNew
  }

  /** Stores the version of a new installation. The first founder to do so decides. */
  async record(): Promise<void> {
    if (!(await this.load())) return
    const put = { kind: 'put', key: KEY, value: encodeClusterVersion(this.#programVersion) } as const
    await this.#root.submit(transactKv({ compares: [{ kind: 'revision', key: KEY, revision: 0 }], success: [put], failure: [] }))
    await this.load()
  }
}
