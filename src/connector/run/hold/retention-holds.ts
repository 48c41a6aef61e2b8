// SPDX-License-Identifier: Apache-2.0
// Reports what connectors, links and sites are owed, from the metadata alone: an engine's file may lack the brokers' connectors, but the
// table of held edits names their filters. A progress record that no definition claims is a leftover, and holds only its dead letters.

import { waitAtMost } from '#base/async/deadline'
import { LoopShare } from '#base/async/loop-share'
import { keyAfter, prefixEnd } from '#base/binary/bytes'
import { slicesOf } from '#base/collection/slices'
import type { Clock } from '#base/port/clock'
import { AUDIT_FILTER } from '#contract/client/audit'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import type { KvClient } from '#contract/client/kv-client'
import type { DurableReader, RetentionHoldSink } from '#contract/client/retention-holds'
import { birthFiltersOf } from '#schema'
import { type ConnectorTable, filtersOf } from '../../definition/definition.ts'
import { isCovered } from '../../link/cursor.ts'
import { LINK } from '../../link/link-type.ts'
import type { Connectors } from '../connectors.ts'
import { DeadLetterFloor } from '../dead-letter-floor.ts'
import { deadLetterTopic } from '../dead-letters.ts'
import { allCursorsOf, cursorsOf, PROGRESS_PREFIX, type Progress } from '../progress-store.ts'
import { connectorNameOf, SITE_PREFIX } from './filter-change.ts'

/** How long a survey waits for dead letters to be read. The reading continues, and serves the next one. */
const DEAD_LETTERS_MS_MAX = 1_000
const READS_MAX = 256

type Sources = Pick<Connectors, 'entries' | 'known' | 'holds' | 'runsHere' | 'deadLetterReader'>

type Sites = Pick<ClusterTable<{ readonly down: readonly { readonly filter: string }[] }>, 'entries' | 'refresh'>

interface Defined {
  readonly reader: DurableReader
  readonly filters: readonly string[]
}

export class ConnectorRetentionHolds {
  readonly #connectors: Sources
  readonly #sites: Sites
  readonly #kv: KvClient
  readonly #clock: Clock
  readonly #floors = new Map<string, DeadLetterFloor>()
  #reading: Promise<void> | undefined

  constructor(connectors: Sources, sites: Sites, kv: KvClient, clock: Clock) {
    this.#connectors = connectors
    this.#sites = sites
    this.#kv = kv
    this.#clock = clock
  }

  /** Progress is read first, since earlier offsets only hold more. An edit is held before it is made, so the holds are read last. */
  async reportRetentionHolds(sink: RetentionHoldSink): Promise<void> {
    const { holds } = this.#connectors
    const share = new LoopShare(this.#clock)
    const { progress, withDeadLetters } = await this.#readProgress(share)
    for (const keys of slicesOf([...progress.keys()], READS_MAX)) await Promise.all(keys.map((key) => this.#refreshEntry(key)))
    await holds.catchUp()
    const defined = this.#defined(progress)
    const { changes } = holds
    await share.each(defined, ([key, { reader, filters }]) => {
      const saved = progress.get(key)
      const cursors = saved === undefined ? [] : cursorsOf(saved)
      // A sink's new filter starts where its others are. Without offsets, it is not known yet where a filter will start.
      for (const filter of filters)
        owe(sink, reader, filter, cursors.find((cursor) => cursor.filter === filter)?.places ?? saved?.places ?? [])
      // A held filter that has returned keeps its cursor until the owner has seen the edit.
      const returned = [...filters, ...holds.currentFilters(key)]
      for (const { filter, places } of saved === undefined ? [] : allCursorsOf(saved))
        if (isCovered(filter, returned) && !(filters.includes(filter) && cursors.some((cursor) => cursor.filter === filter)))
          owe(sink, reader, filter, places)
    })
    for (const { key, change } of changes) {
      const reader = { ...identityOf(key, change.before.settings), release: ['changes', 'confirm', change.id] }
      const saved = progress.get(key)
      for (const { filter, places } of saved === undefined ? [] : allCursorsOf(saved))
        if (isCovered(filter, change.filters)) owe(sink, reader, filter, places)
    }
    await this.#reportDeadLetters(new Set([...defined.keys(), ...progress.keys()]), withDeadLetters, share, sink)
  }

  /** A site's progress names its current routes, so only the existence of its entry matters. */
  async #refreshEntry(key: string): Promise<void> {
    const { kind, name } = identityOf(key, undefined)
    if (kind !== 'site') await this.#connectors.entries.refresh(name)
    else if (!this.#sites.entries.has(name)) await this.#sites.refresh(name)
  }

  /** By the name of the progress record. A definition in the metadata overrides one in a file. */
  #defined(progress: ReadonlyMap<string, Progress>): ReadonlyMap<string, Defined> {
    const { known, holds, runsHere } = this.#connectors
    const defined = new Map<string, Defined>()
    const add = (key: string, table: ConnectorTable | undefined, filters: readonly string[], release: readonly string[]): void =>
      void defined.set(key, { reader: { ...identityOf(key, table), release }, filters: withBirths(table, filters) })
    for (const { key, filters, settings } of holds.fileSelections) add(key, settings, filters, ['connectors', 'purge', key])
    for (const [name, { table, isFileDefined }] of known)
      if (!isFileDefined) add(name, table, filtersOf(table), ['connectors', 'delete', name])
      else if (runsHere && !defined.has(name)) add(name, table, filtersOf(table), ['connectors', 'purge', name])
    for (const [site, { down }] of this.#sites.entries) {
      const key = connectorNameOf(site)
      add(key, undefined, progress.get(key)?.filters ?? down.map(({ filter }) => filter), ['links', 'forget', site])
    }
    return defined
  }

  async #readProgress(share: LoopShare) {
    const progress = new Map<string, Progress>()
    const withDeadLetters = new Set<string>()
    const prefix = Buffer.from(PROGRESS_PREFIX)
    for (let gte: Buffer | undefined = prefix; gte !== undefined; ) {
      const { items, more } = await this.#kv.range({ gte, lt: prefixEnd(prefix) })
      await share.each(items, ({ key, value }) => {
        // A source that runs at all nodes has a record for each.
        const [name = ''] = key.toString('utf8', prefix.length).split('/')
        const saved = JSON.parse(value.toString()) as Progress
        progress.set(name, saved)
        if (saved.totals.deadLetters > 0) withDeadLetters.add(name)
      })
      const last = more ? items.at(-1) : undefined
      gte = last && keyAfter(last.key)
    }
    return { progress, withDeadLetters }
  }

  /** The totals are saved after a dead letter, so the topic of a connector that has counted none is owed whole. */
  async #reportDeadLetters(keys: ReadonlySet<string>, counted: ReadonlySet<string>, share: LoopShare, sink: RetentionHoldSink) {
    for (const key of this.#floors.keys()) if (!counted.has(key)) this.#floors.delete(key)
    for (const key of counted)
      if (!this.#floors.has(key)) this.#floors.set(key, new DeadLetterFloor(this.#connectors.deadLetterReader(key)))
    this.#reading ??= this.#advanceFloors().finally(() => {
      this.#reading = undefined
    })
    await waitAtMost(this.#clock, DEAD_LETTERS_MS_MAX, this.#reading)
    await share.each(keys, (key) => {
      const topic = deadLetterTopic(key)
      const reader: DurableReader = { kind: 'dead-letters', name: key, release: ['topics', 'delete', topic] }
      sink.owe(reader, topic, this.#floors.get(key)?.positions ?? new Map())
    })
  }

  async #advanceFloors(): Promise<void> {
    for (const floor of [...this.#floors.values()]) await floor.advance()
  }
}

function identityOf(key: string, table: ConnectorTable | undefined): Pick<DurableReader, 'kind' | 'name'> {
  if (key.startsWith(SITE_PREFIX)) return { kind: 'site', name: decodeURIComponent(key.slice(SITE_PREFIX.length)) }
  return { kind: table?.['type'] === LINK.type ? 'link' : 'connector', name: key }
}

/** Sparkplug data cannot be decoded without the births before it. */
const withBirths = (table: ConnectorTable | undefined, filters: readonly string[]): readonly string[] =>
  table?.['decode'] === 'sparkplug' ? [...new Set([...filters, ...filters.flatMap(birthFiltersOf)])] : filters

/** The audit log has its own retention. */
function owe(sink: RetentionHoldSink, reader: DurableReader, filter: string, places: Progress['places']): void {
  if (filter !== AUDIT_FILTER) sink.owe(reader, filter, new Map(places))
}
