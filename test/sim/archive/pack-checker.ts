// SPDX-License-Identifier: Apache-2.0
// Compares the packs that the logs list with the objects that the backends have. It reads the lists from the key-value stores of the nodes, also of those that are down.
import type { KvRange } from '#base/port/kv'
import type { Probe } from '#base/port/probe'
import type { LogId } from '#contract/client/engine-client'
import { parsePackName } from '../../../src/engine/archive/pack-name.ts'
import { ArchiveKeys, PART, parseJson, partOf, seriesOf } from '../../../src/engine/log/archived/archive-keys.ts'
import type { Pack } from '../../../src/engine/log/archived/pack.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { World } from '../world/world.ts'
import type { SimBackend } from './backend.ts'
import { ArchiveViolation } from './violation.ts'

const POLL_MS = 500

/** The packs of a log as of an entry. */
interface Listing {
  readonly index: number
  readonly names: ReadonlySet<string>
}

export class PackChecker {
  readonly #world: World
  readonly #nodes: () => readonly BrokerNode[]
  readonly #backends: readonly SimBackend[]
  readonly #probe: Probe
  /** The most recent listing that any node has stored. */
  readonly #listings = new Map<LogId, Listing>()
  /** Topics whose deletion has started. A per-topic log is deleted with all its packs. */
  readonly #pendingDeletion = new Set<string>()
  readonly #removed = new Set<LogId>()
  /** The topic of each per-topic log. */
  readonly #topics = new Map<LogId, string>()
  /** Ranges at which more than one object starts. */
  readonly #contested = new Set<string>()
  /** When each pack was first seen in its log's list. */
  readonly #listedMs = new Map<string, number>()
  #isInherited: (name: string) => boolean = () => false

  constructor(world: World, nodes: () => readonly BrokerNode[], backends: readonly SimBackend[], probe: Probe) {
    this.#world = world
    this.#nodes = nodes
    this.#backends = backends
    this.#probe = probe
    this.#pollLater()
  }

  markForDeletion(topic: string): void {
    this.#pendingDeletion.add(topic)
  }

  /** The logs are about to be removed with their tenant. */
  markRemoved(logs: readonly LogId[]): void {
    for (const log of logs) this.#removed.add(log)
  }

  /** The restored logs list what the backup did. The original cluster's other packs stay, and those of a topic that it has deleted do not. */
  onRestore(isInherited: (name: string) => boolean): void {
    this.#listings.clear()
    this.#isInherited = isInherited
  }

  /** A node is about to put a pack of one of its logs. */
  noteLogs(): void {
    for (const { program } of this.#nodes())
      for (const { id, topic } of program?.hasLogs ? program.engine.measuredLogs.logs() : [])
        if (topic !== undefined) this.#topics.set(id, topic)
  }

  /** Checks a node's request to delete objects. */
  checkRemoval(names: readonly string[]): void {
    for (const name of names) {
      const log = parsePackName(name)?.log
      if (log !== undefined && !this.#isPendingDeletion(log) && this.#latest(log).names.has(name))
        this.#world.fail(new ArchiveViolation('objects', `${name} is deleted, and its log lists it`))
    }
  }

  /** The packs in the backends that none of these logs lists. */
  orphans(logs: readonly LogId[]): readonly string[] {
    return this.#objects()
      .filter(({ name, log }) => !logs.includes(log) || !this.#latest(log).names.has(name))
      .map(({ name }) => name)
      .filter((name) => !this.#isInherited(name))
  }

  /** The packs that their logs have listed since before this time. */
  listedSince(fromMs: number): readonly string[] {
    const listed = [...this.#listings.keys()].flatMap((log) => (this.#isPendingDeletion(log) ? [] : [...this.#latest(log).names]))
    return listed.filter((name) => (this.#listedMs.get(name) ?? fromMs) < fromMs)
  }

  /** Throws when a log lists what no backend has. */
  checkListed(log: LogId): void {
    for (const name of this.#latest(log).names)
      if (!this.#backends.some(({ objects }) => objects.has(name)) && !(this.#isInherited(name) && this.#pendingDeletion.size > 0))
        throw new ArchiveViolation('objects', `log ${log} lists ${name}, and there is no such object`)
  }

  #isPendingDeletion(log: LogId): boolean {
    return this.#removed.has(log) || this.#pendingDeletion.has(this.#topics.get(log) ?? '')
  }

  #objects(): readonly { readonly name: string; readonly log: LogId; readonly place: string }[] {
    return this.#backends
      .flatMap(({ objects }) => [...objects.keys()])
      .flatMap((name) => {
        const parsed = parsePackName(name)
        return parsed === undefined ? [] : [{ name, log: parsed.log, place: `${parsed.log} ${parsed.series} ${parsed.from}` }]
      })
  }

  #pollLater(): void {
    // A standalone node has a long history and no competing leader.
    const everyMs = this.#nodes().length === 1 ? 10 * POLL_MS : POLL_MS
    this.#world.schedule('check', undefined, everyMs, () => {
      const logs = new Set(this.#listings.keys())
      const places = new Set<string>()
      for (const { log, place } of this.#objects()) {
        logs.add(log)
        if (places.has(place) && !this.#contested.has(place)) {
          this.#contested.add(place)
          this.#probe.reached('backend.packed-twice')
        }
        places.add(place)
      }
      for (const log of logs) if (!this.#isPendingDeletion(log)) this.checkListed(log)
      this.#pollLater()
    })
  }

  #latest(log: LogId): Listing {
    const keys = new ArchiveKeys(log)
    let latest = this.#listings.get(log) ?? { index: 0, names: new Set<string>() }
    for (const node of this.#nodes()) {
      const head = node.stored.get(keys.head.toString('latin1'))
      const index = head === undefined ? 0 : parseJson<{ readonly index: number }>(head).index
      if (index < latest.index || head === undefined) continue
      // A store that is installing a snapshot has only part of the list.
      const names = namesIn(node, keys.all)
      if (index > latest.index || names.size > latest.names.size) latest = { index, names }
    }
    this.#listings.set(log, latest)
    for (const name of latest.names) if (!this.#listedMs.has(name)) this.#listedMs.set(name, this.#world.nowMs)
    return latest
  }
}

function namesIn({ stored }: BrokerNode, { gte, lt }: KvRange): ReadonlySet<string> {
  const names = new Set<string>()
  let before: { readonly series: number; readonly pack: Pack } | undefined
  stored.walk(gte.toString('latin1'), lt.toString('latin1'), false, (text, value) => {
    const key = Buffer.from(text, 'latin1')
    if (partOf(key) !== PART.pack) return true
    const [series, pack] = [seriesOf(key), parseJson<Pack>(value)]
    if (before?.series === series && before.pack.to > pack.from)
      throw new ArchiveViolation('packs', `${before.pack.name} and ${pack.name} are both listed, and have positions in common`)
    before = { series, pack }
    names.add(pack.name)
    return true
  })
  return names
}
