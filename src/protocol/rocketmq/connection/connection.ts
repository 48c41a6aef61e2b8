// SPDX-License-Identifier: Apache-2.0
// One HTTP/2 connection: authenticates its calls, dispatches them, and accounts for their memory.

import { hostOf } from '#base/address'
import { assert, must } from '#base/assert'
import { InputCadence } from '#base/async/coalescing'
import { waitAtMost } from '#base/async/deadline'
import { errorOf } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { GrpcCall, GrpcHandler, GrpcSession } from '#base/port/grpc'
import type { Counter } from '#base/port/metrics'
import type { Channel, ChannelHandler } from '#base/port/network'
import type { ClientConnection, ClientScope, MemoryPool, PoolUser } from '#broker'
import { StatusResponse } from '#contract/proto/generated/rocketmq'
import { PROTOCOL_NAME, type RocketmqContext } from '../context.ts'
import type { Method } from '../method.ts'
import { CODE, StatusError, statusOf } from '../status.ts'
import { summarize } from './call-summary.ts'
import { CallWindow } from './call-window.ts'
import { type Credentials, credentialsOf, Login, tenantOf } from './login.ts'
import { OpenCall } from './open-call.ts'
import type { Telemetry } from './telemetry.ts'
import { ChannelView, TenantViews } from './tenant-views.ts'

export interface ConnectionDeps extends RocketmqContext {
  readonly serve: (channel: Channel, handler: GrpcHandler) => GrpcSession
  readonly methods: ReadonlyMap<string, Method>
  readonly telemetry: Telemetry
  /** Holds the requests and responses of all connections. */
  readonly pool: MemoryPool
  readonly failedCalls: Counter
}

/** `deps` are those of the caller's tenant. */
type CallHandler = (caller: OpenCall, deps: ConnectionDeps) => Promise<void>

const LOGIN_TIMEOUT_MS = 30_000
const SHUTDOWN_GRACE_MS = 5_000
const CACHED_LOGINS_MAX = 256
/** A connection may hold this much even while the pool is full. */
const RESERVED_BYTES = 64 * 1024
/** The objects of an open call, besides its headers and requests. */
const CALL_BYTES = 4 * 1024
/** Only the client ends a stream, so a connection whose streams hold more than this is closed while the pool stays full. */
const STREAM_BYTES_MAX = 1024 * 1024
/** Explanations by a connection's first byte. HTTP/2 begins with 'P', a remoting frame with its length, and TLS with a record type. */
const FOREIGN_PROTOCOLS: Readonly<Record<number, string>> = {
  0: 'it uses the remoting protocol, which is not served; use a RocketMQ 5 gRPC client',
  22: 'it uses TLS on the plaintext port; connect to rocketmq.tls_port, or turn TLS off in the client',
}

export class RocketmqConnection implements ClientConnection, ChannelHandler, GrpcHandler, PoolUser {
  /** Taken from the latest authenticated call, like `userName` and `scope`. */
  clientId: string | undefined
  userName: string | undefined
  scope: ClientScope | undefined
  readonly #deps: ConnectionDeps
  readonly #channel: Channel
  readonly #session: GrpcSession
  readonly #window: CallWindow
  /** By client id. */
  readonly #logins = new Map<string, Login>()
  readonly #calls = new Set<OpenCall>()
  readonly #loginTimer: Timer
  readonly #cadence = new InputCadence()
  /** Incomplete requests and unsent responses. */
  #bufferedBytes = 0
  #bufferedSinceMs = Number.POSITIVE_INFINITY
  /** Open calls with their requests, encoded and decoded. */
  #requestBytes = 0
  /** The part of `#requestBytes` that streams hold, and since when it has exceeded its limit. */
  #streamBytes = 0
  #streamsOverSinceMs = Number.POSITIVE_INFINITY
  /** Created by the first call of another tenant. */
  #views: TenantViews | undefined
  /** For a tenant's view: the connection that has the channel. */
  #host: RocketmqConnection | undefined
  #hasInput = false
  #isClosed = false
  #onClosed: (() => void) | undefined

  constructor(deps: ConnectionDeps, channel: Channel) {
    this.#deps = deps
    this.#channel = channel
    this.#session = channel instanceof ChannelView ? channel : deps.serve(channel, this)
    this.#window = new CallWindow(deps.ports.clock, (calls) => this.#session.limitCalls(calls))
    this.#loginTimer = deps.ports.clock.after(LOGIN_TIMEOUT_MS, () => channel.destroy())
    deps.pool.register(this)
  }

  get scopes(): readonly ClientScope[] {
    return [...this.#logins.values()].flatMap(({ sasl }) => sasl.scope ?? [])
  }

  onData(chunk: Buffer): void {
    this.#deps.ports.clock.coalescer?.noteInput(this.#cadence)
    const problem = this.#hasInput ? undefined : FOREIGN_PROTOCOLS[chunk[0] as number]
    this.#hasInput = true
    if (problem !== undefined) this.#logRefusal(`a RocketMQ client is refused: ${problem}`, {})
    this.#session.onData(chunk)
  }

  onDrain(): void {
    this.#session.onDrain()
  }

  onEnd(): void {
    this.#session.onEnd()
  }

  onClose(error: Error | undefined): void {
    this.#isClosed = true
    this.#loginTimer.cancel()
    this.#window.stop()
    for (const { login } of this.#calls) login.hasLeft = true
    this.#session.onClose(error)
    for (const call of this.#calls) call.close()
    this.#retireLogins()
    this.#views?.close()
    this.#deps.pool.unregister(this)
    this.#deps.shared.network.connections.remove(this)
    this.#onClosed?.()
  }

  onCall(method: string, call: GrpcCall, request: Buffer): void {
    this.#dispatch(method, call, request, async (caller, { methods }) => {
      for (const response of await must(methods.get(method), 'only these methods are served').handle(request, caller)) call.write(response)
    })
  }

  onStream(method: string, call: GrpcCall, requests: AsyncIterable<Buffer>): void {
    this.#dispatch(method, call, undefined, (caller, { telemetry }) => telemetry.serve(call, requests, caller))
  }

  onBuffered(change: number): void {
    // Completing a request or taking a response counts as progress.
    if (change < 0 || this.#bufferedBytes === 0) this.#bufferedSinceMs = this.#deps.ports.clock.monotonic()
    this.#bufferedBytes += change
    if (this.#bufferedBytes === 0) this.#bufferedSinceMs = Number.POSITIVE_INFINITY
    this.#changePool(change)
  }

  get stalledSinceMs(): number {
    return Math.min(this.#bufferedSinceMs, this.#streamsOverSinceMs)
  }

  get isOverBudget(): boolean {
    return this.#deps.pool.isFull && this.#bufferedBytes + this.#requestBytes > RESERVED_BYTES
  }

  /** Calls are refused instead of queued, so none waits for memory. */
  onMemoryAvailable(): void {}

  reauthorize(): void {
    for (const login of new Set([...this.#logins.values(), ...Array.from(this.#calls, ({ login }) => login)])) {
      const refusal = login.sasl.scope?.isExpired === true ? undefined : login.sasl.reauthorize()
      if (refusal === undefined) continue
      this.#logRefusal(`a connection was closed: ${refusal.why}`, { user: login.sasl.name })
      this.evict()
    }
  }

  evict(): void {
    for (const call of this.#calls) call.close()
    this.#channel.destroy()
  }

  async shutDown(): Promise<void> {
    if (this.#isClosed) return
    const closed = new Promise<void>((resolve) => {
      this.#onClosed = resolve
    })
    this.#session.drain()
    for (const call of this.#calls) call.close()
    this.#closeDrainedView()
    await waitAtMost(this.#deps.ports.clock, SHUTDOWN_GRACE_MS, closed)
    this.evict()
  }

  /** `request` is undefined for a stream. A bug must stop the process, where grpc-js would only fail the call. */
  #dispatch(method: string, call: GrpcCall, request: Buffer | undefined, handle: CallHandler): void {
    this.#run(method, call, request, handle).catch((error: unknown) => this.#deps.ports.crash(errorOf(error)))
  }

  async #run(method: string, call: GrpcCall, request: Buffer | undefined, handle: CallHandler): Promise<void> {
    let caller: OpenCall | undefined
    let heldBytes = 0
    const charge = (bytes: number): void => {
      this.#charge(bytes, request === undefined)
      heldBytes += bytes
    }
    const trace: OpenCall['trace'] = (direction, body) => {
      const sink = this.#deps.shared.observers.traces.sinkFor(PROTOCOL_NAME, this.#channel, caller?.clientId)
      if (sink !== undefined) for (const packet of summarize(method, body as object)) sink(direction, packet)
      return body
    }
    try {
      charge(CALL_BYTES + call.headerBytes + (request?.length ?? 0))
      const credentials = credentialsOf(call)
      const { claims } = this.#deps.shared.scopes.security
      const tenant = tenantOf(claims, credentials)
      if (tenant !== claims.own) {
        const guest = await this.#connectionOf(tenant)
        charge(-heldBytes)
        return await guest.#run(method, call, request, handle)
      }
      caller = new OpenCall(call, credentials.clientId, this.#loginFor(credentials), this, { charge, trace })
      this.#calls.add(caller)
      caller.login.addCall(caller)
      await caller.login.verified
      if (this.clientId === undefined) this.#onFirstLogin()
      this.clientId = caller.clientId
      this.scope = caller.scope
      this.userName = this.scope.principal.userName
      await handle(caller, this.#deps)
    } catch (error) {
      const status = statusOf(error)
      call.write(StatusResponse.encode(trace('out', { status })))
      if (status.code === CODE.MESSAGE_NOT_FOUND) return
      this.#deps.failedCalls.add(1)
      this.#logRefusal(
        `a RocketMQ ${method} call failed`,
        { code: status.code, reason: status.message, user: caller?.login.sasl.name },
        caller?.clientId,
      )
    } finally {
      if (caller !== undefined) this.#calls.delete(caller)
      caller?.login.removeCall(caller)
      charge(-heldBytes)
      call.end()
      this.#closeDrainedView()
    }
  }

  #onFirstLogin(): void {
    this.#loginTimer.cancel()
    if (this.#host !== undefined) this.#host.#loginTimer.cancel()
  }

  async #connectionOf(tenant: string): Promise<RocketmqConnection> {
    this.#views ??= new TenantViews({
      channel: this.#channel,
      share: (name, view) => (this.#isClosed ? undefined : this.#deps.handOvers?.share(this, name, view)),
      onUnused: () => {
        if (this.clientId === undefined && !this.#isClosed) this.#session.drain()
      },
    })
    const guest = await this.#views.connectionOf(tenant)
    assert(guest instanceof RocketmqConnection, 'a connection keeps its protocol')
    guest.#host = this
    return guest
  }

  /** A view has no HTTP/2 session that would close it after its last call. */
  #closeDrainedView(): void {
    if (this.#channel instanceof ChannelView && !this.#channel.isOpen && this.#calls.size === 0) this.#channel.destroy()
  }

  #loginFor(credentials: Credentials): Login {
    const { clientId } = credentials
    const cached = this.#logins.get(clientId)
    if (cached?.covers(credentials)) return cached
    cached?.retire()
    if (this.#logins.size >= CACHED_LOGINS_MAX) this.#retireLogins()
    const login = new Login(this.#deps, this.#channel, credentials)
    this.#logins.set(clientId, login)
    login.verified.catch(() => this.#logins.get(clientId) === login && this.#logins.delete(clientId))
    if (this.#isClosed) login.retire()
    return login
  }

  #retireLogins(): void {
    for (const login of this.#logins.values()) login.retire()
    this.#logins.clear()
  }

  /** A charge may overfill the pool, so that the largest request can be served, but none is added to a full pool. */
  #charge(change: number, isStream: boolean): void {
    const { pool, ports } = this.#deps
    if (change > 0 && pool.isFull && this.#bufferedBytes + this.#requestBytes + change > RESERVED_BYTES)
      throw new StatusError('TOO_MANY_REQUESTS', 'too many bytes of requests and responses are in flight')
    this.#requestBytes += change
    this.#changePool(change)
    if (!isStream) return
    this.#streamBytes += change
    const isOver = this.#streamBytes > STREAM_BYTES_MAX
    this.#streamsOverSinceMs = isOver ? Math.min(this.#streamsOverSinceMs, ports.clock.monotonic()) : Number.POSITIVE_INFINITY
  }

  /** Backpressure starts at half of the pool, which leaves memory for the calls that are already on their way. */
  #changePool(change: number): void {
    const { pool } = this.#deps
    pool.change(change)
    if (change <= 0 || pool.bytes <= pool.bytesMax / 2 || this.#bufferedBytes + this.#requestBytes <= RESERVED_BYTES) return
    const host = this.#host ?? this
    if (!host.#isClosed) host.#window.onPressure()
  }

  #logRefusal(what: string, fields: Readonly<Record<string, string | number | undefined>>, clientId = this.clientId): void {
    this.#deps.shared.observers.refusals.refused({ clientId, address: hostOf(this.#channel.remote) }, what, fields)
  }
}
