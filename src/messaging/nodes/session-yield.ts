// SPDX-License-Identifier: Apache-2.0
// Session takeover across nodes: the new owner asks the previous one to release the session. An unresponsive broker does not block the
// takeover; the request is retried until it responds or is fenced.
//
//   yield := JSON {"version": 1, "tenant": …, "clientId": …, "epoch": …}         answer := nothing
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import { parseJsonObject } from '#base/text/json'
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { RpcClient, RpcService } from '#contract/client/cluster/rpc'
import type { Displace } from '#contract/client/meta-client'
import type { BrokerIdentity, SessionKey } from '#contract/record/session'

export const SESSION_SERVICE = 'Session'
const YIELD = 'yield'
const VERSION = 1
/** The new owner proceeds without a response after this time. */
const WAIT_MS = 500
const REPEAT_MS = 1_000
const REPEATED_TOGETHER = 100

/** An unresponsive broker and its pending requests, by session. */
interface Silent {
  readonly life: BrokerIdentity
  readonly requests: Map<string, Buffer>
}

/** Releases the session if this broker serves or is opening it with a lower epoch. Resolves when its final save is committed. */
export type GiveUp = (key: SessionKey, epoch: number) => Promise<void>

export const yieldService = (giveUp: GiveUp): RpcService => ({
  unary: new Map([
    [
      YIELD,
      async (request) => {
        const { epoch, ...key } = decode(request)
        await giveUp(key, epoch)
        return Buffer.alloc(0)
      },
    ],
  ]),
  serverStream: new Map(),
})

export class SessionYields {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Clock
  readonly #standing: Pick<ClusterStanding, 'isFenced'>
  readonly #silent = new Map<number, Silent>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(client: Pick<RpcClient, 'unary'>, clock: Clock, standing: Pick<ClusterStanding, 'isFenced'>) {
    this.#client = client
    this.#clock = clock
    this.#standing = standing
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  readonly displace: Displace = async ({ owner }, { tenant, clientId, epoch }) => {
    if (owner === undefined || this.#standing.isFenced(owner)) return
    const request = Buffer.from(JSON.stringify({ version: VERSION, tenant, clientId, epoch }))
    const name = `${tenant}\0${clientId}`
    const silent = this.#silent.get(owner.node)
    if (silent !== undefined) silent.requests.set(name, request)
    else if (!(await this.#ask(owner.node, request))) this.#repeat(owner, name, request)
  }

  /** Returns false if there was no response. */
  async #ask(node: number, request: Buffer): Promise<boolean> {
    try {
      await this.#client.unary(node, `${SESSION_SERVICE}/${YIELD}`, request, WAIT_MS)
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return false
    }
  }

  #repeat(life: BrokerIdentity, name: string, request: Buffer): void {
    const silent = this.#silent.get(life.node) ?? { life, requests: new Map() }
    silent.requests.set(name, request)
    this.#silent.set(life.node, silent)
    if (!this.#isStopped) this.#timer ??= this.#clock.after(REPEAT_MS, this.#repeatAll)
  }

  readonly #repeatAll = (): void => {
    void Promise.all([...this.#silent.values()].map((silent) => this.#askAgain(silent))).then(() => {
      this.#timer = this.#silent.size === 0 || this.#isStopped ? undefined : this.#clock.after(REPEAT_MS, this.#repeatAll)
    })
  }

  /** Probes with a single request before sending the rest. */
  async #askAgain({ life, requests }: Silent): Promise<void> {
    let together = 1
    while (requests.size > 0 && !this.#standing.isFenced(life) && !this.#isStopped) {
      const some = [...requests].slice(0, together)
      const answered = await Promise.all(some.map(([, request]) => this.#ask(life.node, request)))
      for (const [at, [name, request]] of some.entries()) if (answered[at] === true && requests.get(name) === request) requests.delete(name)
      if (answered.includes(false)) return
      together = REPEATED_TOGETHER
    }
    this.#silent.delete(life.node)
  }
}

function decode(request: Buffer): SessionKey & { readonly epoch: number } {
  const { version, tenant, clientId, epoch } = parseJsonObject(request) ?? {}
  if (version !== VERSION || typeof tenant !== 'string' || typeof clientId !== 'string' || !Number.isSafeInteger(epoch))
    throw new PlatformError(ERROR_CODES.invalid, 'malformed session takeover request')
  return { tenant, clientId, epoch: epoch as number }
}
