// SPDX-License-Identifier: Apache-2.0
// Session takeover across nodes: the new owner asks the previous one to release the session. An unresponsive broker does not block the
// takeover. It loses its right to append instead, and the request is retried until it responds or is fenced.
//
//   yield := JSON {"version": 1, "tenant": …, "clientId": …, "epoch": …}         answer := nothing | 1 u8
//
// The second answer says that the session is not saved yet, or that messages of its connection are still in flight.
import { waitAtMost } from '#base/async/deadline'
import { sleep } from '#base/async/sleep'
import type { Compatibility } from '#base/compatibility/compatibility'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import { parseJsonObject } from '#base/text/json'
import type { AppendRights, ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { RpcClient, RpcService } from '#contract/client/cluster/rpc'
import type { Displace } from '#contract/client/meta-client'
import type { BrokerIdentity, SessionKey } from '#contract/record/session'

export const SESSION_SERVICE = 'Session'
const YIELD = 'yield'
const VERSION = 1
/** The new owner proceeds without a response after this time. */
export const TAKEOVER_WAIT_MS = 500
/** Leaves the answer time to arrive. */
const RELEASE_MS_MAX = TAKEOVER_WAIT_MS - 50
const UNFINISHED = Buffer.of(1)
const REVOKE_RETRY_MS = 100
const RETRY_MS = 1_000
const RETRY_CONCURRENCY = 100

/** An unresponsive broker and its pending requests, by session. */
interface UnresponsiveBroker {
  readonly incarnation: BrokerIdentity
  readonly requests: Map<string, Buffer>
}

/** Releases the session if this broker serves or is opening it with a lower epoch. Resolves when nothing of it is in flight any more. */
export type ReleaseSession = (key: SessionKey, epoch: number) => Promise<void>

export const takeoverService = (clock: Clock, release: ReleaseSession): RpcService => ({
  unary: new Map([
    [
      YIELD,
      async (request) => {
        const { epoch, ...key } = decode(request)
        let answer = UNFINISHED
        const released = release(key, epoch).then(() => (answer = Buffer.alloc(0)))
        await waitAtMost(clock, RELEASE_MS_MAX, released)
        return answer
      },
    ],
  ]),
  serverStream: new Map(),
})

type Liveness = Pick<ClusterLiveness, 'isFenced' | 'hasMetadata'> & { readonly appendRights: Pick<AppendRights, 'revoke'> }

export class SessionTakeovers {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Clock
  readonly #liveness: Liveness
  readonly #compatibility: Pick<Compatibility, 'allows'>
  readonly #unresponsive = new Map<number, UnresponsiveBroker>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(client: Pick<RpcClient, 'unary'>, clock: Clock, liveness: Liveness, compatibility: Pick<Compatibility, 'allows'>) {
    this.#client = client
    this.#clock = clock
    this.#liveness = liveness
    this.#compatibility = compatibility
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  readonly displace: Displace = async ({ owner }, { tenant, clientId, epoch }) => {
    if (owner === undefined || this.#liveness.isFenced(owner)) return
    const request = Buffer.from(JSON.stringify({ version: VERSION, tenant, clientId, epoch }))
    const name = `${tenant}\0${clientId}`
    const broker = this.#unresponsive.get(owner.node)
    const answer = broker === undefined ? await this.#request(owner.node, request) : 'none'
    if (answer === 'none') this.#scheduleRetry(owner, name, request)
    if (answer !== 'released' && this.#compatibility.allows('appendRevocation')) await this.#revoke(owner)
  }

  /** Outlasts an election, because the next open would no longer name this broker as the session's owner. */
  async #revoke(owner: BrokerIdentity): Promise<void> {
    while (!this.#liveness.isFenced(owner)) {
      try {
        return await this.#liveness.appendRights.revoke(owner)
      } catch (error) {
        if (!isPlatformError(error) || this.#isStopped || !this.#liveness.hasMetadata) throw error
      }
      await sleep(this.#clock, REVOKE_RETRY_MS)
    }
  }

  async #request(node: number, request: Buffer): Promise<'released' | 'unfinished' | 'none'> {
    try {
      const answer = await this.#client.unary(node, `${SESSION_SERVICE}/${YIELD}`, request, TAKEOVER_WAIT_MS)
      return answer.length === 0 ? 'released' : 'unfinished'
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return 'none'
    }
  }

  #scheduleRetry(incarnation: BrokerIdentity, name: string, request: Buffer): void {
    const broker = this.#unresponsive.get(incarnation.node) ?? { incarnation, requests: new Map() }
    broker.requests.set(name, request)
    this.#unresponsive.set(incarnation.node, broker)
    if (!this.#isStopped) this.#timer ??= this.#clock.after(RETRY_MS, this.#retryAll)
  }

  readonly #retryAll = (): void => {
    void Promise.all([...this.#unresponsive.values()].map((broker) => this.#retry(broker))).then(() => {
      this.#timer = this.#unresponsive.size === 0 || this.#isStopped ? undefined : this.#clock.after(RETRY_MS, this.#retryAll)
    })
  }

  /** Probes with a single request before sending the rest. */
  async #retry({ incarnation, requests }: UnresponsiveBroker): Promise<void> {
    let concurrency = 1
    while (requests.size > 0 && !this.#liveness.isFenced(incarnation) && !this.#isStopped) {
      const some = [...requests].slice(0, concurrency)
      const answered = await Promise.all(some.map(([, request]) => this.#request(incarnation.node, request)))
      for (const [at, [name, request]] of some.entries())
        if (answered[at] !== 'none' && requests.get(name) === request) requests.delete(name)
      if (answered.includes('none')) return
      concurrency = RETRY_CONCURRENCY
    }
    this.#unresponsive.delete(incarnation.node)
  }
}

function decode(request: Buffer): SessionKey & { readonly epoch: number } {
  const { version, tenant, clientId, epoch } = parseJsonObject(request) ?? {}
  if (version !== VERSION || typeof tenant !== 'string' || typeof clientId !== 'string' || !Number.isSafeInteger(epoch))
    throw new PlatformError(ERROR_CODES.invalid, 'malformed session takeover request')
  return { tenant, clientId, epoch: epoch as number }
}
