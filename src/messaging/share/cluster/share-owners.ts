// SPDX-License-Identifier: Apache-2.0
// Tracks the owner of each shared subscription. Every node watches the group records in the meta service; a takeover is one
// compare-and-set.
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { StateListener } from '#contract/client/cluster/state-watch'
import type { MetaClient } from '#contract/client/meta-client'
import { type BrokerIdentity, EXPIRY_NEVER, type Session, type SessionKey, SHARE_TENANT } from '#contract/record/session'
import type { OpenedRecord } from '../share-groups.ts'

/** Called synchronously; must not throw. */
export interface OwnersListener {
  /** A group's record changed; undefined if it was deleted. */
  recordChanged(name: string, record: Session | undefined): void
  /** A client's session changed. */
  sessionChanged(clientId: string, session: Session | undefined): void
}

export class ShareOwners implements StateListener<SessionKey, Session> {
  readonly #meta: Pick<MetaClient, 'openOwnSession'>
  readonly #liveness: Pick<ClusterLiveness, 'isFenced'>
  readonly #listener: OwnersListener
  readonly #groupOf: (key: SessionKey) => number
  readonly #records = new Map<string, Session>()

  constructor(
    meta: Pick<MetaClient, 'openOwnSession'>,
    liveness: Pick<ClusterLiveness, 'isFenced'>,
    groupOf: (key: SessionKey) => number,
    listener: OwnersListener,
  ) {
    this.#meta = meta
    this.#liveness = liveness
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

  /** The group's owner, unless it is fenced. */
  ownerOf(record: Session | undefined): BrokerIdentity | undefined {
    const owner = record?.owner
    return owner === undefined || this.#liveness.isFenced(owner) ? undefined : owner
  }

  /** Groups without a live owner. */
  orphans(): readonly string[] {
    return [...this.#records.values()].filter((record) => this.ownerOf(record) === undefined).map(({ clientId }) => clientId)
  }

  /**
   * Takes the group from the owner named in `before`, or creates its record. Undefined if another broker won the race. The
   * compare-and-set reuses the check that binds a session to its user.
   */
  async take(
    name: string,
    before: Session | undefined,
    incarnation: BrokerIdentity,
    nowMs: number,
  ): Promise<(OpenedRecord & { readonly isNew: boolean }) | undefined> {
    const opened = await this.#meta.openOwnSession(
      { tenant: SHARE_TENANT, clientId: name, owner: incarnation, cleanStart: false, expirySeconds: EXPIRY_NEVER, will: undefined, nowMs },
      { user: { userName: nameOf(incarnation), source: 'users' }, insteadOf: before?.user?.userName },
    )
    if ('foreign' in opened) return undefined
    return { session: opened.session, cursors: opened.cursors, isNew: !opened.present }
  }
}

const nameOf = ({ node, bootEpoch }: BrokerIdentity): string => `${node}.${bootEpoch}`
