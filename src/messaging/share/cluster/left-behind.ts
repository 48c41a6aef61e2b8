// SPDX-License-Identifier: Apache-2.0
// What is known of a group whose broker is gone: what members on living nodes have, as their brokers say, and what meta has of all members. Groups that are taken over at about the same
// time are asked about together.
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

/** Groups that are taken over within this time are asked about together. */
const GATHER_MS = 20
const CALL_MS = 3_000

/** What one broker has of a group. */
export interface HandedOver extends Holdings {
  /** Closed sessions whose last save may be on its way, with records that `held` does not list. */
  readonly unsaved: readonly SessionEpoch[]
  /** The QoS 2 records of `held` that are with lasting sessions. */
  readonly lasting: readonly LastingRecord[]
}

export interface NodeHoldings extends HandedOver {
  readonly life: BrokerIdentity
}

export interface LeftBehind {
  readonly members: readonly StoredMember[]
  /** Without what they say of outdated connections. */
  readonly nodes: readonly NodeHoldings[]
  /** The outdated connections of this node: their epochs, by uid. */
  readonly outdatedHere: Epochs
}

/** Of connections, by the uid of their session. */
type Epochs = ReadonlyMap<number, number>

export const NOTHING_LEFT: LeftBehind = Object.freeze({ members: [], nodes: [], outdatedHere: new Map() })

interface Question {
  /** What this node has, by name of the group. */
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

  /** As of after the call. Brokers that answer give nothing more to members for the one that is gone. `here`: what this node has. */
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
    // After the brokers have answered: what they have saved is found.
    let stored = await this.#readMembers()
    const silent = new Set(others.filter((_, at) => told[at] === undefined))
    const members = silent.size === 0 ? [] : names.flatMap((name) => stored.get(name) ?? [])
    const answers = [here, ...told].flatMap((node): readonly (readonly [string, HandedOver])[] => [...(node ?? [])])
    const outdated = new Map(answers.map(([name, holdings]) => [holdings, outdatedOf(holdings, stored.get(name) ?? [])]))
    const outdatedIn = (holdings: HandedOver): Epochs => must(outdated.get(holdings), 'each answer was looked at')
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
   * What these sessions have not saved by now they can't save any more, and so have not sent at QoS 2: others get it. A node that only hangs finds out that it has lost them. The next
   * opening of a session has a higher epoch in any case.
   */
  async #fence(sessions: readonly SessionEpoch[]): Promise<void> {
    if (sessions.length > 0) await this.#meta.saveCursors(sessions.map(({ uid, epoch }) => ({ uid, epoch: epoch + 1, cursors: [] })))
  }

  /** Undefined when there was no answer: the node is dead, or hangs. Also for a broker that is fenced: only what its sessions have saved counts (D-529). */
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
      this.#logger.log('info', 'a node does not say what its members have of shared groups', { node, reason: error.message })
      return undefined
    }
  }
}

/** The connections whose sessions have been opened again since. A node that stood still does not know that yet. */
function outdatedOf({ epochs }: Holdings, members: readonly StoredMember[]): Epochs {
  const outdated = new Map<number, number>()
  for (const member of members) {
    const epoch = epochs.get(member.uid)
    if (epoch !== undefined && epoch < member.epoch) outdated.set(member.uid, epoch)
  }
  return outdated
}

/** Those of the connections that have records of QoS 2. */
function withLasting({ lasting }: HandedOver, connections: Epochs): readonly SessionEpoch[] {
  const uids = new Set(lasting.map(({ uid }) => uid))
  return [...connections].filter(([uid]) => uids.has(uid)).map(([uid, epoch]) => ({ uid, epoch }))
}

/** Of an outdated connection only what its session has saved counts: its other records of QoS 2 may be with other members by now. */
export function withoutSessions<Held extends HandedOver>(holdings: Held, outdated: Epochs): Held {
  if (outdated.size === 0) return holdings
  const isOutdated = (uid: number): boolean => outdated.has(uid) && outdated.get(uid) === holdings.epochs.get(uid)
  const left = new HeldTable<HeldRecord>()
  for (const record of holdings.lasting) if (isOutdated(record.uid)) left.set(record.log, record.position, record)
  // Another member of the same node may have such a record by now: then it is listed twice.
  const held = holdings.held.filter(({ log, position }) => left.take(log, position) === undefined)
  return {
    ...holdings,
    uids: new Set([...holdings.uids].filter((uid) => !isOutdated(uid))),
    epochs: new Map([...holdings.epochs].filter(([uid]) => !isOutdated(uid))),
    held,
    lasting: holdings.lasting.filter(({ uid }) => !isOutdated(uid)),
  }
}

/** Answers what is asked here. `holdingsOf` says nothing of groups that nobody here has to do with. */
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
    // A node that is starting has no part in any group, and may not know its life yet.
    const answer: ToldNode = { boot: Object.keys(groups).length === 0 ? 0 : life().bootEpoch, groups }
    return Buffer.from(JSON.stringify(answer))
  }
