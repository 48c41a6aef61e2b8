// SPDX-License-Identifier: Apache-2.0
// Recovers the state of a group after its owner has failed, from the reports of live brokers and the sessions stored in the meta
// service.
import { must } from '#base/assert'
import { isPlatformError } from '#base/error'
import { sleep } from '#base/pace/sleep'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { MetaClient } from '#contract/client/meta-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { HeldRecord, Holdings, LastingRecord, SessionEpoch } from '../held-record.ts'
import { readStoredShares, type StoredMember } from '../share-start.ts'
import { HeldTable } from './held-table.ts'
import {
  decodeHoldings,
  heard,
  heardLasting,
  SHARE_METHOD,
  SHARE_SERVICE,
  type ToldHoldings,
  type ToldNode,
  tell,
  tellLasting,
} from './share-wire.ts'

/** Takeovers within this window share one round of requests. */
const GATHER_MS = 20
const CALL_MS = 3_000

/** One broker's report on a group. */
export interface HandedOver extends Holdings {
  /** Closed sessions whose final save may be in flight, with records that `held` does not list. */
  readonly unsaved: readonly SessionEpoch[]
  /** The QoS 2 records in `held` that belong to persistent sessions. */
  readonly lasting: readonly LastingRecord[]
}

export interface NodeHoldings extends HandedOver {
  readonly life: BrokerIdentity
}

export interface LeftBehind {
  readonly members: readonly StoredMember[]
  /** Reports of the other nodes, without their outdated connections. */
  readonly nodes: readonly NodeHoldings[]
  /** The outdated connections of this node: their epochs, by uid. */
  readonly outdatedHere: Epochs
}

/** Connection epochs by session uid. */
type Epochs = ReadonlyMap<number, number>

export const NOTHING_LEFT: LeftBehind = Object.freeze({ members: [], nodes: [], outdatedHere: new Map() })

interface Question {
  /** This node's reports, by group name. */
  readonly here: Map<string, HandedOver>
  readonly answer: Promise<ReadonlyMap<string, LeftBehind>>
}

type LeftBehindMeta = Pick<MetaClient, 'sessions' | 'sharedMembers' | 'saveCursors'>

interface OtherBrokers {
  readonly client: Pick<RpcClient, 'unary'>
  readonly others: () => readonly number[]
  readonly standing: Pick<ClusterStanding, 'isFenced'>
}

export class LeftBehinds {
  readonly #meta: LeftBehindMeta
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #others: () => readonly number[]
  readonly #standing: Pick<ClusterStanding, 'isFenced'>
  readonly #clock: Clock
  readonly #logger: Logger
  #next: Question | undefined

  constructor(meta: LeftBehindMeta, { client, others, standing }: OtherBrokers, clock: Clock, logger: Logger) {
    this.#meta = meta
    this.#client = client
    this.#others = others
    this.#standing = standing
    this.#clock = clock
    this.#logger = logger
  }

  /**
   * Reads state no older than this call. Brokers that respond stop accepting records from the previous owner. `here` is this node's
   * report.
   */
  async of(name: string, here: HandedOver): Promise<LeftBehind> {
    this.#next ??= this.#ask()
    const question = this.#next
    question.here.set(name, here)
    return (await question.answer).get(name) ?? NOTHING_LEFT
  }

  #ask(): Question {
    const here = new Map<string, HandedOver>()
    const answer = sleep(this.#clock, GATHER_MS).then(() => {
      this.#next = undefined
      return this.#gather(here)
    })
    return { here, answer }
  }

  async #gather(here: ReadonlyMap<string, HandedOver>): Promise<ReadonlyMap<string, LeftBehind>> {
    const names = [...here.keys()]
    const others = this.#others()
    const told = await Promise.all(others.map((node) => this.#askNode(node, names)))
    // Read after the brokers have responded, so that their saves are visible.
    let stored = await this.#readMembers()
    const silent = new Set(others.filter((_, at) => told[at] === undefined))
    const members = silent.size === 0 ? [] : names.flatMap((name) => stored.get(name) ?? [])
    const answers = [here, ...told].flatMap((node): readonly (readonly [string, HandedOver])[] => [...(node ?? [])])
    const outdated = new Map(answers.map(([name, holdings]) => [holdings, outdatedOf(holdings, stored.get(name) ?? [])]))
    const outdatedIn = (holdings: HandedOver): Epochs => must(outdated.get(holdings), 'every report was checked')
    const unsaved = [
      ...answers.flatMap(([, holdings]) => [...holdings.unsaved, ...withLasting(holdings, outdatedIn(holdings))]),
      ...members.filter(({ owner }) => owner === undefined || silent.has(owner.node)),
    ]
    if (silent.size > 0 || unsaved.length > 0) {
      await this.#fence(unsaved)
      stored = await this.#readMembers()
    }
    return new Map(
      [...here].map(([name, own]) => {
        const nodes = told.flatMap((node) => node?.get(name) ?? []).map((holdings) => withoutSessions(holdings, outdatedIn(holdings)))
        return [name, { members: stored.get(name) ?? [], nodes, outdatedHere: outdatedIn(own) }]
      }),
    )
  }

  async #readMembers(): Promise<ReadonlyMap<string, readonly StoredMember[]>> {
    return new Map((await readStoredShares(this.#meta)).map(({ shared, members }) => [shared.name, members]))
  }

  /**
   * Fences further saves of these sessions. Unsaved QoS 2 records were never sent, so they can then be requeued safely. A hung node
   * learns that it has lost the sessions; reopening one raises the epoch anyway.
   */
  async #fence(sessions: readonly SessionEpoch[]): Promise<void> {
    if (sessions.length > 0) await this.#meta.saveCursors(sessions.map(({ uid, epoch }) => ({ uid, epoch: epoch + 1, cursors: [] })))
  }

  /** Undefined if the node does not respond or is fenced; only its saved sessions count then (D-529). */
  async #askNode(node: number, names: readonly string[]): Promise<ReadonlyMap<string, NodeHoldings> | undefined> {
    try {
      const answer = await this.#client.unary(
        node,
        `${SHARE_SERVICE}/${SHARE_METHOD.holdings}`,
        Buffer.from(JSON.stringify(names)),
        CALL_MS,
      )
      const { boot, groups } = decodeHoldings(answer)
      const life = { node, bootEpoch: boot }
      if (this.#standing.isFenced(life)) return undefined
      return new Map(
        Object.entries(groups).map(([name, { uids, epochs, held, done, unsaved = [], lasting = [] }]) => [
          name,
          {
            life,
            uids: new Set(uids),
            epochs: new Map(epochs),
            held: held.map(heard),
            done: done.map(heard),
            unsaved,
            lasting: lasting.map(heardLasting),
          },
        ]),
      )
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('info', 'a node did not report its shared subscription state', { node, reason: error.message })
      return undefined
    }
  }
}

/** Connections whose sessions have since been reopened, which a paused node does not know yet. */
function outdatedOf({ epochs }: Holdings, members: readonly StoredMember[]): Epochs {
  const outdated = new Map<number, number>()
  for (const member of members) {
    const epoch = epochs.get(member.uid)
    if (epoch !== undefined && epoch < member.epoch) outdated.set(member.uid, epoch)
  }
  return outdated
}

/** The connections that hold QoS 2 records. */
function withLasting({ lasting }: HandedOver, connections: Epochs): readonly SessionEpoch[] {
  const uids = new Set(lasting.map(({ uid }) => uid))
  return [...connections].filter(([uid]) => uids.has(uid)).map(([uid, epoch]) => ({ uid, epoch }))
}

/** Removes outdated connections from a report. Only their saved state counts; their other QoS 2 records may have been redispatched. */
export function withoutSessions<Held extends HandedOver>(holdings: Held, outdated: Epochs): Held {
  if (outdated.size === 0) return holdings
  const isOutdated = (uid: number): boolean => outdated.has(uid) && outdated.get(uid) === holdings.epochs.get(uid)
  const left = new HeldTable<HeldRecord>()
  for (const record of holdings.lasting) if (isOutdated(record.uid)) left.set(record.log, record.position, record)
  // A record is listed twice if another member on the same node now holds it.
  const held = holdings.held.filter(({ log, position }) => left.take(log, position) === undefined)
  return {
    ...holdings,
    uids: new Set([...holdings.uids].filter((uid) => !isOutdated(uid))),
    epochs: new Map([...holdings.epochs].filter(([uid]) => !isOutdated(uid))),
    held,
    lasting: holdings.lasting.filter(({ uid }) => !isOutdated(uid)),
  }
}

/** Serves a new owner's request for reports. `holdingsOf` returns undefined for groups unknown to this node. */
export const holdingsHandler =
  (life: () => BrokerIdentity, holdingsOf: (name: string) => HandedOver | undefined): UnaryHandler =>
  async (request) => {
    const groups: Record<string, ToldHoldings> = {}
    for (const name of JSON.parse(request.toString()) as readonly string[]) {
      const holdings = holdingsOf(name)
      if (holdings === undefined) continue
      const { uids, epochs, held, done, unsaved, lasting } = holdings
      groups[name] = {
        uids: [...uids],
        epochs: [...epochs],
        held: held.map(tell),
        done: done.map(tell),
        unsaved,
        lasting: lasting.map(tellLasting),
      }
    }
    // A starting node has no groups and may not know its incarnation yet.
    const answer: ToldNode = { boot: Object.keys(groups).length === 0 ? 0 : life().bootEpoch, groups }
    return Buffer.from(JSON.stringify(answer))
  }
