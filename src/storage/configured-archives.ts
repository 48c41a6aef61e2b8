// SPDX-License-Identifier: Apache-2.0
// The archives in a node's [[archive]] tables. Nothing is read, loaded or connected before the first call to a store.
import type { Component } from '#base/component'
import { type ArchiveRow, conflictsWithNode } from '#base/config/check/archive-check'
import type { Config } from '#base/config/schema'
import { ARCHIVE_DEFAULTS, type ArchiveType, defaultFlushIntervalMs } from '#base/config/section/archive-schema'
import type { TopicRow } from '#base/config/topic-table'
import type { Archive, Archives } from '#contract/client/pack-store'
import { describeLocation } from './archive-location.ts'
import { ArchiveStore } from './archive-store.ts'
import type { ArchivePorts } from './backend.ts'

export interface ArchiveDescription {
  readonly type: ArchiveType
  /** Human-readable location, without secrets. */
  readonly place: string
}

interface Entry {
  readonly row: ArchiveRow
  readonly archive: Archive & { readonly store: ArchiveStore }
}

const AMAZON_UNTESTED =
  'S3 archives are tested with MinIO and SeaweedFS, but not with Amazon S3; verify this one with robustmq ctl archive snapshot and a trial restore'

const isAmazon = ({ type, url }: ArchiveRow): boolean => type === 's3' && (url === undefined || url.includes('.amazonaws.com'))

export class ConfiguredArchives implements Archives, Component {
  readonly name = 'archives'
  readonly #ports: ArchivePorts
  #config: Config
  #entries: ReadonlyMap<string, Entry> = new Map()

  /** The archives can be used at once, without `start`. */
  constructor(ports: ArchivePorts, config: Config) {
    this.#ports = ports
    this.#config = config
    this.reload(config)
  }

  async start(): Promise<void> {}

  /** In-flight calls reject with `unreachable`. */
  async stop(): Promise<void> {
    for (const { archive } of this.#entries.values()) archive.store.close()
  }

  /** An archive that keeps its name keeps its store. */
  reload(config: Config): void {
    const before = this.#entries
    this.#config = config
    this.#entries = new Map(
      config.archive.map((row) => {
        const store = before.get(row.name)?.archive.store ?? new ArchiveStore(this.#ports, config.dataPath, row)
        store.change(row)
        if (!before.has(row.name) && isAmazon(row)) this.#ports.logger.scope('archive').log('info', AMAZON_UNTESTED, { archive: row.name })
        return [row.name, { row, archive: archiveOf(row, store) }]
      }),
    )
    for (const [name, { archive }] of before) if (!this.#entries.has(name)) archive.store.close()
  }

  get(name: string): Archive | undefined {
    return this.#entries.get(name)?.archive
  }

  all(): readonly Archive[] {
    return [...this.#entries.values()].map(({ archive }) => archive)
  }

  describe(name: string): ArchiveDescription | undefined {
    const row = this.#entries.get(name)?.row
    return row === undefined ? undefined : { type: row.type, place: describeLocation(row) }
  }

  /** Describes a conflict between run-time topic settings and this node's archives, if any. */
  conflictOf(topic: TopicRow): string | undefined {
    const [conflict] = conflictsWithNode(topic, this.#config)
    return conflict === undefined ? undefined : `${conflict.path} = "${topic.archive}": expected ${conflict.expected}`
  }

  /** Servers that are slow, or may lose what they have acknowledged. */
  warnings(): readonly string[] {
    return [...this.#entries.values()].flatMap(({ archive }) => archive.store.warnings)
  }
}

function archiveOf(row: ArchiveRow, store: ArchiveStore): Entry['archive'] {
  const { name, packBytes, packAge, maxAge, deleteAfter, snapshotInterval, flushBytes } = { ...ARCHIVE_DEFAULTS, ...row }
  const flushIntervalMs = row.flushInterval ?? defaultFlushIntervalMs(row.type)
  const limits = { packBytes, packAgeMs: packAge, maxAgeMs: maxAge, deleteAfterMs: deleteAfter, snapshotIntervalMs: snapshotInterval }
  return {
    name,
    store,
    ...limits,
    flushBytes,
    flushIntervalMs,
    ...(Number.isFinite(row.snapshotInterval) && { requestsSnapshots: true }),
    ...(row.encryption !== undefined && { isEncrypted: true }),
  }
}
