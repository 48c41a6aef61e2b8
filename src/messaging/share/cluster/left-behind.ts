// SPDX-License-Identifier: Apache-2.0
// What is known of a group whose broker is gone: what members on living nodes have, as their brokers say, and what meta has of all members. Groups that are taken over at about the same
// time are asked about together.
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { MetaClient } from '#contract/client/meta-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { Holdings, LastingRecord, SessionEpoch } from '../held-record.ts'
import { readStoredShares, type StoredMember } from '../share-start.ts'
import { heard, heardLasting, SHARE_METHOD, SHARE_SERVICE, type ToldHoldings, tell, tellLasting } from './share-wire.ts'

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
  readonly nodes: readonly NodeHoldings[]
}

interface Question {
  readonly names: Set<string>
  /** Of this node. */
  readonly unsaved: SessionEpoch[]
  readonly answer: Promise<ReadonlyMap<string, LeftBehind>>
}

interface ToldNode {
  readonly boot: number
  /** By name of the group. */
  readonly groups: Readonly<Record<string, ToldHoldings>>
}

type LeftBehindMeta = Pick<MetaClient, 'sessions' | 'sharedMembers' | 'saveCursors'>

export class LeftBehinds {
  readonly #meta: LeftBehindMeta
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #others: () => readonly number[]
  readonly #clock: Clock
  readonly #logger: Logger
  #next: Question | undefined

  constructor(meta: LeftBehindMeta, client: Pick<RpcClient, 'unary'>, others: () => readonly number[], clock: Clock, logger: Logger) {
    this.#meta = meta
    this.#client = client
    this.#others = others
    this.#clock = clock
    this.#logger = logger
  }

  /** As of after the call. Brokers that answer give nothing more to members for the one that is gone. `unsaved`: those of this node. */
  async of(name: string, unsaved: readonly SessionEpoch[]): Promise<LeftBehind> {
    this.#next ??= this.#ask()
    const question = this.#next
    question.names.add(name)
    question.unsaved.push(...unsaved)
    return (await question.answer).get(name) ?? { members: [], nodes: [] }
  }

  #ask(): Question {
    const names = new Set<string>()
    const unsaved: SessionEpoch[] = []
    const answer = new Promise<void>((resolve) => this.#clock.after(GATHER_MS, resolve)).then(() => {
      this.#next = undefined
      return this.#gather([...names], unsaved)
    })
    return { names, unsaved, answer }
  }

  async #gather(names: readonly string[], unsavedHere: readonly SessionEpoch[]): Promise<ReadonlyMap<string, LeftBehind>> {
    const others = this.#others()
    const told = await Promise.all(others.map((node) => this.#askNode(node, names)))
    // After the brokers have answered: what they have saved is found.
    let stored = await this.#readMembers()
    const silent = new Set(others.filter((_, at) => told[at] === undefined))
    const members = silent.size === 0 ? [] : names.flatMap((name) => stored.get(name) ?? [])
    const unsaved = [
      ...unsavedHere,
      ...told.flatMap((node) => [...(node?.values() ?? [])].flatMap((group) => group.unsaved)),
      ...members.filter(({ owner }) => owner === undefined || silent.has(owner.node)),
    ]
    if (silent.size > 0 || unsaved.length > 0) {
      await this.#fence(unsaved)
      stored = await this.#readMembers()
    }
    return new Map(
      names.map((name) => [name, { members: stored.get(name) ?? [], nodes: told.flatMap((node) => node?.get(name) ?? []) }] as const),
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

  /** Undefined when there was no answer: the node is dead, or hangs. */
  async #askNode(node: number, names: readonly string[]): Promise<ReadonlyMap<string, NodeHoldings> | undefined> {
    try {
      const answer = await this.#client.unary(
        node,
        `${SHARE_SERVICE}/${SHARE_METHOD.holdings}`,
        Buffer.from(JSON.stringify(names)),
        CALL_MS,
      )
      const { boot, groups } = JSON.parse(answer.toString()) as ToldNode
      const life = { node, bootEpoch: boot }
      return new Map(
        Object.entries(groups).map(([name, { uids, held, done, unsaved = [], lasting = [] }]) => [
          name,
          { life, uids: new Set(uids), held: held.map(heard), done: done.map(heard), unsaved, lasting: lasting.map(heardLasting) },
        ]),
      )
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('info', 'a node does not say what its members have of shared groups', { node, reason: error.message })
      return undefined
    }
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
      const { uids, held, done, unsaved, lasting } = holdings
      groups[name] = { uids: [...uids], held: held.map(tell), done: done.map(tell), unsaved, lasting: lasting.map(tellLasting) }
    }
    // A node that is starting has no part in any group, and may not know its life yet.
    const answer: ToldNode = { boot: Object.keys(groups).length === 0 ? 0 : life().bootEpoch, groups }
    return Buffer.from(JSON.stringify(answer))
  }
