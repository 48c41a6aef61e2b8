// SPDX-License-Identifier: Apache-2.0
// Which broker hands out each shared group: the owner of its record. Every node follows the records; who takes one over does it by one compare-and-set.
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { StateFollower } from '#contract/client/cluster/state-watch'
import type { MetaClient } from '#contract/client/meta-client'
import { type BrokerIdentity, EXPIRY_NEVER, type Session, type SessionKey, SHARE_TENANT } from '#contract/record/session'
import type { OpenedRecord } from '../share-groups.ts'

/** Told at once, and without an exception. */
export interface OwnersListener {
  /** The record is different; undefined: there is none any more. */
  recordChanged(name: string, record: Session | undefined): void
  /** The session of a client is different. */
  sessionChanged(clientId: string, session: Session | undefined): void
}

export class ShareOwners implements StateFollower<SessionKey, Session> {
  readonly #meta: Pick<MetaClient, 'openOwnSession'>
  readonly #standing: Pick<ClusterStanding, 'isFenced'>
  readonly #listener: OwnersListener
  readonly #groupOf: (key: SessionKey) => number
  readonly #records = new Map<string, Session>()

  constructor(
    meta: Pick<MetaClient, 'openOwnSession'>,
    standing: Pick<ClusterStanding, 'isFenced'>,
    groupOf: (key: SessionKey) => number,
    listener: OwnersListener,
  ) {
    this.#meta = meta
    this.#standing = standing
    this.#groupOf = groupOf
    this.#listener = listener
  }

  changed({ tenant, clientId }: SessionKey, session: Session | undefined): void {
    if (tenant !== SHARE_TENANT) {
      this.#listener.sessionChanged(clientId, session)
      return
    }
    if (session === undefined) this.#records.delete(clientId)
    else this.#records.set(clientId, session)
    this.#listener.recordChanged(clientId, session)
  }

  complete(group: number, exists: (key: SessionKey) => boolean): void {
    for (const [name, record] of this.#records)
      if (this.#groupOf(record) === group && !exists(record)) this.changed({ tenant: SHARE_TENANT, clientId: name }, undefined)
  }

  /** Undefined when there is no such group. */
  record(name: string): Session | undefined {
    return this.#records.get(name)
  }

  get names(): readonly string[] {
    return [...this.#records.keys()]
  }

  /** The broker that hands out the group, unless it is known to be dead. */
  ownerOf(record: Session | undefined): BrokerIdentity | undefined {
    const owner = record?.owner
    return owner === undefined || this.#standing.isFenced(owner) ? undefined : owner
  }

  /** Groups that nobody hands out. */
  orphans(): readonly string[] {
    return [...this.#records.values()].filter((record) => this.ownerOf(record) === undefined).map(({ clientId }) => clientId)
  }

  /**
   * Takes the group over from the owner that `before` names, or makes its record. Undefined when another broker has done so meanwhile: like the session of a user, the record of a
   * broker is not given to others.
   */
  async take(
    name: string,
    before: Session | undefined,
    life: BrokerIdentity,
    nowMs: number,
  ): Promise<(OpenedRecord & { readonly isNew: boolean }) | undefined> {
    const opened = await this.#meta.openOwnSession(
      { tenant: SHARE_TENANT, clientId: name, owner: life, cleanStart: false, expirySeconds: EXPIRY_NEVER, will: undefined, nowMs },
      { user: { userName: nameOf(life), source: 'users' }, insteadOf: before?.user?.userName },
    )
    if ('foreign' in opened) return undefined
    return { session: opened.session, cursors: opened.cursors, isNew: !opened.present }
  }
}

const nameOf = ({ node, bootEpoch }: BrokerIdentity): string => `${node}.${bootEpoch}`
