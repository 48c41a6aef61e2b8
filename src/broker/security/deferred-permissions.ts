// SPDX-License-Identifier: Apache-2.0
// Authorizes will messages and delayed messages again when they are due. An engine may be the one that publishes them, and its file need
// not have the brokers' users and rules, so it drops a message only if the brokers agree.
import { ignoreFailure } from '#base/error'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { RefusalLog } from '../metric/refusal-log.ts'
import type { DeferredPublish, Security } from './security.ts'

type Queries = { readonly mayPublish: (message: DeferredPublish) => Promise<boolean | undefined> }

export class DeferredPermissions {
  readonly #security: Security
  readonly #refusals: Pick<RefusalLog, 'refused'>
  readonly #isBroker: boolean
  readonly #nodes: ClusterQueryClient<Queries>
  #isStarted = false

  constructor(security: Security, refusals: Pick<RefusalLog, 'refused'>, nodes: ClusterQueries, isBroker: boolean) {
    this.#security = security
    this.#refusals = refusals
    this.#isBroker = isBroker
    this.#nodes = nodes.share<Queries>('deferredPermissions', {
      mayPublish: async (message) => (isBroker && this.#isStarted ? security.mayPublishLater(message) : undefined),
    })
  }

  /** Called once the users and rules of the cluster are applied. */
  start(): void {
    this.#isStarted = true
  }

  /** Counts and logs a denial. */
  async mayPublish(kind: 'will' | 'delayed', { clientId, author, topic, qos, retain }: DeferredPublish): Promise<boolean> {
    const message = { clientId, author, topic, qos, retain }
    if (this.#security.mayPublishLater(message) || !(this.#isBroker || (await this.#isDeniedByBrokers(message)))) return true
    this.#security.metrics.denied[kind].add(1)
    const what = `${kind === 'will' ? 'a will' : 'a delayed message'} is dropped: its publisher is no longer authorised`
    this.#refusals.refused({ clientId, address: author?.address ?? '' }, what, { user: author?.userName, topic })
    return false
  }

  /** If no broker answers, the authorization at the time of acceptance stands. */
  async #isDeniedByBrokers(message: DeferredPublish): Promise<boolean> {
    const responses = await this.#nodes.all('mayPublish', [message]).catch(ignoreFailure)
    const verdicts = responses?.answers.map(({ value }) => value) ?? []
    return verdicts.includes(false) && !verdicts.includes(true)
  }
}
