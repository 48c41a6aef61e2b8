// SPDX-License-Identifier: Apache-2.0
// Looks for external payloads in everything that a node writes to a file or to its key-value store.
import { matches } from '#base/topic-filter'
import type { ArchiveCluster } from '../archive/archive-cluster.ts'
import type { ArchiveSetup } from '../archive/archive-configuration.ts'
import { ExternalViolation } from './violation.ts'

/** The unique part of a payload, as `MessageSource` writes it. */
const TAG = /(?:client|record)-\d+:\d+;/g
const TAG_AT_START = new RegExp(`^${TAG.source}`)
/** Packs are compressed, which hides their tags. A write of this size that equals part of a pack is a copy of it. */
const PACK_PART_BYTES_MIN = 64

export class DiskChecker {
  readonly #cluster: ArchiveCluster<ArchiveSetup>
  readonly #tags = new Set<string>()

  constructor(cluster: ArchiveCluster<ArchiveSetup>) {
    this.#cluster = cluster
    cluster.nodes.writeObservers.push((node, bytes, path) => {
      const found = this.#findTag(bytes) ?? (path === undefined || path.endsWith('.log') ? undefined : this.#findObject(bytes))
      if (found !== undefined)
        cluster.world.fail(new ExternalViolation('disk', `node ${node} writes ${found} to ${path ?? 'its key-value store'}`))
    })
  }

  /** Forbids the payload on all disks if its topic is external. */
  published(topic: string, payload: string): void {
    const tag = TAG_AT_START.exec(payload)?.[0]
    if (tag !== undefined && this.#cluster.configuration.tables.some(({ filter }) => matches(String(filter), topic))) this.#tags.add(tag)
  }

  #findTag(bytes: Buffer): string | undefined {
    return bytes
      .toString('latin1')
      .match(TAG)
      ?.find((tag) => this.#tags.has(tag))
  }

  #findObject(bytes: Buffer): string | undefined {
    if (bytes.length < PACK_PART_BYTES_MIN) return undefined
    const end = bytes.subarray(-PACK_PART_BYTES_MIN)
    for (const { objects } of this.#cluster.backends.values())
      for (const [name, object] of objects) if (object.includes(end)) return `part of ${name}`
    return undefined
  }
}
