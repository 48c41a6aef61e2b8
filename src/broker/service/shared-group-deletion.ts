// SPDX-License-Identifier: Apache-2.0
// Deletes a shared subscription with its backlog. Its members are unsubscribed in the meta service and then disconnected, so that they
// resume without it. The broker that dispatches the group ends it once they are gone.
import { sleep } from '#base/async/sleep'
import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { MetaClient } from '#contract/client/meta-client'
import { type Session, SHARE_TENANT, TENANT } from '#contract/record/session'
import { parseShared, type ShareRegistry } from '#messaging'
import type { ConnectedClients } from '../network/connected-clients.ts'

/** Includes the time to save the members' sessions. */
const RESPONSE_TIMEOUT_MS = 10_000
const DELETE_TIMEOUT_MS = 10_000
const RETRY_MS = 50
const REQUESTS_MAX = 256

interface DeletionDeps {
  readonly meta: Pick<MetaClient, 'sessionRecord' | 'endSession' | 'sharedMemberCounts' | 'scanSessions' | 'unsubscribe'>
  readonly shares: Pick<ShareRegistry, 'delete'>
  readonly clients: Pick<ConnectedClients, 'subscribers' | 'disconnect'>
  readonly clock: Clock
}

const queriesOf = ({ shares, clients }: DeletionDeps) => ({
  delete: async (name: string) => {
    const members = [...clients.subscribers()].filter(([, subscriptions]) => subscriptions.some(({ filter }) => filter === name))
    await Promise.all(members.map(([clientId]) => clients.disconnect(clientId)))
    const outcome = shares.delete(name)
    return outcome === 'unknown' && members.length > 0 ? 'deleted' : outcome
  },
})

export class SharedGroupDeletion {
  readonly #deps: DeletionDeps
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>

  constructor(nodes: ClusterQueries, deps: DeletionDeps) {
    this.#deps = deps
    this.#nodes = nodes.share('sharedGroupDeletion', queriesOf(deps))
  }

  /** Returns false if there is no such group. Rejects with conflict if clients keep joining it, or its broker does not respond. */
  async delete(name: string): Promise<boolean> {
    const { meta, clock } = this.#deps
    if (parseShared(name) === undefined) return false
    const deadlineMs = clock.monotonic() + DELETE_TIMEOUT_MS
    for (let isFound = false; ; await sleep(clock, RETRY_MS)) {
      const hadMembers = await this.#unsubscribeStored(name)
      const record = await meta.sessionRecord({ tenant: SHARE_TENANT, clientId: name })
      const { answers, missing } = await this.#nodes.all('delete', [name], { withinMs: RESPONSE_TIMEOUT_MS })
      isFound ||= hadMembers || record !== undefined || answers.some(({ value }) => value !== 'unknown')
      const isBusy = answers.some(({ value }) => value === 'in-use') || missing.some((node) => node === record?.owner?.node)
      const isEnded = !isBusy && (record === undefined || (await meta.endSession(record, record.uid, record.epoch)).kind === 'done')
      if (isEnded && !(await this.#hasStoredMembers(name))) return isFound
      if (clock.monotonic() >= deadlineMs)
        throw new PlatformError(ERROR_CODES.conflict, `clients keep joining '${name}', or its broker does not respond; try again`)
    }
  }

  async #hasStoredMembers(name: string): Promise<boolean> {
    return (await this.#deps.meta.sharedMemberCounts([name]))[0]?.total !== 0
  }

  /** No index lists parked members. A session that is reopened meanwhile stays a member. */
  async #unsubscribeStored(name: string): Promise<boolean> {
    const { meta } = this.#deps
    if (!(await this.#hasStoredMembers(name))) return false
    const members: Session[] = []
    await meta.scanSessions(TENANT, async (page) => {
      for (const { session, subscriptions } of page) if (subscriptions.some(({ filter }) => filter === name)) members.push(session)
    })
    for (const slice of slicesOf(members, REQUESTS_MAX))
      await Promise.all(slice.map(({ tenant, clientId, epoch }) => meta.unsubscribe({ tenant, clientId }, epoch, [name])))
    return true
  }
}
