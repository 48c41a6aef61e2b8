// SPDX-License-Identifier: Apache-2.0
// An AMQP connection: runs the handshake on channel 0, passes other frames to their channels, and closes in an orderly way.

import { assert, must } from '#base/assert'
import { InputCadence } from '#base/async/coalescing'
import { waitAtMost } from '#base/async/deadline'
import { getUint32 } from '#base/binary/bytes'
import { errorOf, isPlatformError } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Channel, ChannelHandler } from '#base/port/network'
import type { ClientScope, ConnectionRegistry, Departing, Expiring, PacketSink } from '#broker'
import { Authorizer } from '../channel/authorizer.ts'
import { AmqpChannel } from '../channel/channel.ts'
import type { ChannelHost } from '../channel/host.ts'
import { AmqpError } from '../codec/amqp-error.ts'
import { EMPTY_TABLE } from '../codec/field-table.ts'
import { FRAME_HEARTBEAT, FRAME_METHOD, PROTOCOL_HEADER } from '../codec/frame.ts'
import { FrameDecoder, type FrameHandler } from '../codec/frame-decoder.ts'
import { closeArguments, decodeMethod, METHOD_ID_BYTES, METHODS, type Method, malformedMethod } from '../codec/methods.ts'
import { type AmqpContext, PROTOCOL_NAME } from '../context.ts'
import type { ConnectionId } from '../topology/model.ts'
import type { ConnectionDeps } from './deps.ts'
import { FrameTracer } from './frame-tracer.ts'
import {
  checkAvailability,
  checkProtocolHeader,
  checkTuning,
  checkVirtualHost,
  failoverError,
  readClientProperties,
  startMethod,
  tuneMethod,
} from './handshake.ts'
import { Heartbeats } from './heartbeats.ts'
import { Input, type InputListener } from './input.ts'
import { Login } from './login.ts'
import { Output, type OutputListener } from './output.ts'

/**
 * The first states name the step of the handshake. 'finishing': the requests received so far are being completed. 'closed': the channels
 * are gone, and only the closing handshake remains.
 */
type State = 'header' | 'starting' | 'securing' | 'tuning' | 'opening' | 'running' | 'finishing' | 'closed'

const HANDSHAKE_MS_MAX = 30_000
/** Time allowed for the remaining requests after the client has disconnected. */
const DRAIN_MS_MAX = 30_000
/** Time allowed for each step of closing: messages in flight at shutdown, the client's close-ok, and cleanup. */
const CLOSE_MS_MAX = 2_000
/** Each thread of a client may send connection.close, and wait for its own reply. */
const CLOSE_REQUESTS_MAX = 256
const CHANNEL_HEAP_BYTES = 4096
const CLOSED = 'an AMQP connection was closed'
const EMPTY: Buffer = Buffer.alloc(0)

export const amqpConnections = (registry: ConnectionRegistry): readonly AmqpConnection[] =>
  registry.list(PROTOCOL_NAME).filter((connection) => connection instanceof AmqpConnection)

export class AmqpConnection implements Departing, ChannelHost, FrameHandler, InputListener, OutputListener, Expiring {
  readonly borrowsChunks = true
  readonly deps: ConnectionDeps
  readonly id: ConnectionId
  readonly input: Input
  readonly output: Output
  /** For the handshake. */
  readonly deadlineMs: number
  /** Empty until the connection is open. */
  vhost = ''
  client = readClientProperties(EMPTY_TABLE)
  consumerCount = 0
  readonly #cadence = new InputCadence()
  readonly #socket: Channel
  readonly #login: Login
  readonly #decoder = new FrameDecoder(this)
  readonly #channels = new Map<number, AmqpChannel>()
  readonly #offer: Method<'connection.tune'>
  #state: State = 'header'
  #header = EMPTY
  #channelsMax = 0
  #authorizer: Authorizer | undefined
  /** Exists only while a trace matches the connection. */
  #tracer: FrameTracer | undefined
  #heartbeats: Heartbeats | undefined
  /** The channel of the previous frame in this chunk. */
  #current: AmqpChannel | undefined
  #released: Promise<void> | undefined
  /** Runs once the server has sent connection.close or close-ok. */
  #closeTimer: Timer | undefined
  /** The credentials that name another tenant, while the connection waits for that tenant's broker. */
  #departing: { readonly mechanism: string; readonly response: Buffer } | undefined
  #closeRequests = 0
  #isEnded = false
  #isSocketClosed = false
  #onSocketClosed: (() => void) | undefined

  constructor(deps: ConnectionDeps, socket: Channel, id: ConnectionId) {
    this.deps = deps
    this.id = id
    this.#socket = socket
    this.#login = new Login(deps, socket, this)
    this.input = new Input(deps, socket, this)
    this.output = new Output(deps, socket, this)
    this.#offer = tuneMethod(deps.config())
    this.deadlineMs = deps.ports.clock.monotonic() + HANDSHAKE_MS_MAX
    deps.shared.network.deadlines.add(this)
  }

  get clientId(): string | undefined {
    return this.client.name
  }

  get userName(): string | undefined {
    return this.#login.sasl.account?.userName
  }

  get scope(): ClientScope | undefined {
    return this.#login.sasl.scope
  }

  get channels(): ReadonlyMap<number, AmqpChannel> {
    return this.#channels
  }

  get isBlocked(): boolean {
    return this.input.isBlocked
  }

  get authorizer(): Authorizer {
    return must(this.#authorizer, 'channels exist only on an open connection')
  }

  onDeadline(): void {
    this.#drop('its client has not completed the handshake within 30 seconds')
  }

  chargeValidation(elapsedMs: number): void {
    this.input.chargeValidation(elapsedMs)
  }

  onData(chunk: Buffer): void {
    this.deps.metrics.bytesReceived.add(chunk.length)
    this.deps.ports.clock.coalescer?.noteInput(this.#cadence)
    this.#heartbeats?.onInput()
    try {
      const frames = this.#state === 'header' ? this.#readProtocolHeader(chunk) : chunk
      if (!this.#isEnded) this.#decoder.push(frames)
    } catch (error) {
      // The frame boundaries are lost, so a close-ok could not be recognized.
      this.fail(error, 0)
      this.#end()
    }
    this.#switchTo(undefined)
    this.input.update()
  }

  onFrame(type: number, number: number, bytes: Buffer, start: number, end: number): void {
    const sink = this.#traceSink()
    if (sink !== undefined) this.#tracer?.onFrame(sink, 'in', type, number, bytes.subarray(start, end))
    const methodId = type === FRAME_METHOD && end - start >= METHOD_ID_BYTES ? getUint32(bytes, start) : 0
    try {
      if (this.#state === 'running' && number !== 0 && type !== FRAME_HEARTBEAT) {
        if (type === FRAME_METHOD && methodId === 0) throw malformedMethod('names no method')
        if (this.#current?.number !== number) this.#switchTo(this.#channels.get(number))
        if (this.#current === undefined) this.#openChannel(number, methodId)
        else this.#current.onFrame(type, bytes, start, end)
      } else if (this.#state === 'finishing' || this.#state === 'closed') {
        if (methodId === METHODS['connection.close'].id) this.#onCloseRequest()
        else if (methodId === METHODS['connection.close-ok'].id && this.#closeTimer !== undefined) this.#end()
      } else if (number === 0 && type === FRAME_HEARTBEAT) return
      else if (number === 0 && type === FRAME_METHOD) {
        this.#onMethod(decodeMethod(Buffer.from(bytes.subarray(start, end))))?.catch((error: unknown) => this.fail(error, methodId))
      } else throw new AmqpError('UNEXPECTED_FRAME', `type ${type} on channel ${number} in connection state ${this.#state}`)
    } catch (error) {
      this.fail(error, methodId)
    }
  }

  onOutput(bytes: Buffer): void {
    const sink = this.#traceSink()
    if (sink !== undefined) this.#tracer?.onOutput(sink, bytes)
  }

  onDrain(): void {
    this.output.onDrain()
  }

  onEnd(): void {
    void this.#cleanUpDisconnected()
  }

  onClose(): void {
    const { shared, ports } = this.deps
    this.#isEnded = this.#isSocketClosed = true
    this.#closeTimer?.cancel()
    this.output.close()
    this.resumeChannels()
    shared.network.connections.remove(this, waitAtMost(ports.clock, CLOSE_MS_MAX, this.#cleanUpDisconnected()))
    this.#onSocketClosed?.()
  }

  onCongestion(isCongested: boolean): void {
    this.#pauseConsumers(isCongested)
    if (isCongested) return
    this.resumeChannels()
    this.input.update()
  }

  onWriteStall(): void {
    this.#drop('its client has stopped reading (mqtt.write_stall_timeout)')
  }

  onBlocked(reason: string | undefined): void {
    if (reason !== undefined) this.logRefusal(`an AMQP publisher is blocked: ${reason}`)
    if (!this.client.acceptsBlocked) return
    this.output.send(0, reason === undefined ? { name: 'connection.unblocked' } : { name: 'connection.blocked', reason })
  }

  resumeChannels(): void {
    for (const channel of this.#channels.values()) channel.resume()
  }

  removeChannel(number: number): void {
    this.#switchTo(undefined)
    this.#channels.delete(number)
  }

  reauthorize(): void {
    if (this.#state === 'closed') return
    try {
      const refusal = this.#login.sasl.reauthorize()
      if (refusal !== undefined) throw new AmqpError('CONNECTION_FORCED', `access was revoked: ${refusal.why}`)
      if (this.#authorizer !== undefined) this.#authorize(this.vhost)
      for (const channel of this.#channels.values()) channel.reauthorize()
    } catch (error) {
      this.fail(error, 0)
    }
  }

  evict(reason: 'operator' | 'failover'): void {
    if (reason === 'operator') this.fail(new AmqpError('CONNECTION_FORCED', 'closed by an operator'), 0)
    else this.#close(failoverError(), 0)
  }

  /** Confirms the messages in flight before it tells the client to reconnect. */
  async shutDown(): Promise<void> {
    await waitAtMost(this.deps.ports.clock, CLOSE_MS_MAX, this.#finish())
    this.#close(new AmqpError('CONNECTION_FORCED', "broker forced connection closure with reason 'shutdown'"), 0)
    if (this.#isSocketClosed) return
    await new Promise<void>((resolve) => {
      this.#onSocketClosed = resolve
    })
  }

  fail(cause: unknown, methodId: number): void {
    const error = replyTo(cause, this.deps)
    if (this.#state === 'closed') return
    this.logRefusal(`${CLOSED}: ${error.reply}`, error)
    this.#close(error, methodId)
  }

  logRefusal(what: string, error?: AmqpError): void {
    const fields = { user: this.#login.sasl.name?.slice(0, 256), reason: error?.text.slice(0, 1024) }
    this.deps.shared.observers.refusals.refused({ clientId: this.clientId, address: this.#login.address }, what, fields)
  }

  get isLost(): boolean {
    return this.#state !== 'running' && this.#closeRequests === 0
  }

  get canDepart(): boolean {
    return this.#state === 'securing' && !this.#isEnded
  }

  passTo(successor: ChannelHandler): void {
    assert(successor instanceof AmqpConnection, 'a connection keeps its protocol')
    const { mechanism, response } = must(this.#departing, 'a connection departs with its credentials')
    this.output.frames.flush()
    this.output.close()
    void this.#release()
    successor.#decoder.continueFrom(this.#decoder)
    successor.#state = 'securing'
    successor.client = this.client
    successor.#authenticate(mechanism, response).catch((error: unknown) => successor.fail(error, METHODS['connection.start-ok'].id))
  }

  #traceSink(): PacketSink | undefined {
    const sink = this.deps.shared.observers.traces.sinkFor(PROTOCOL_NAME, this.#socket, this.clientId)
    this.#tracer = sink && (this.#tracer ?? new FrameTracer(this.#channels))
    return sink
  }

  /** Returns the rest of the chunk. */
  #readProtocolHeader(chunk: Buffer): Buffer {
    const missing = PROTOCOL_HEADER.length - this.#header.length
    this.#header = Buffer.concat([this.#header, chunk.subarray(0, missing)])
    if (chunk.length < missing) return EMPTY
    const refusal = checkProtocolHeader(this.#header)
    this.#header = EMPTY
    if (refusal === undefined) {
      this.#state = 'starting'
      this.output.send(0, startMethod(this.deps.config(), this.#login.mechanisms))
    } else {
      this.logRefusal(`${CLOSED}: ${refusal}`)
      this.output.write(PROTOCOL_HEADER)
      this.#end()
    }
    return chunk.subarray(missing)
  }

  #onMethod(method: Method): Promise<void> | undefined {
    const state = this.#state
    if (method.name === 'connection.start-ok' && state === 'starting') return this.#onStartOk(method)
    if (method.name === 'connection.update-secret' && state === 'running') return this.#onUpdateSecret(method)
    if (method.name === 'connection.close') this.#onCloseRequest()
    else if (method.name === 'connection.tune-ok' && state === 'tuning') this.#onTuneOk(method)
    else if (method.name === 'connection.open' && state === 'opening') this.#onOpen(method)
    else throw new AmqpError('CHANNEL_ERROR', `unexpected method in connection state ${state}`)
    return undefined
  }

  /** Not async, so that the decoded properties, which can take 40 times their frame, are not kept during the login. */
  #onStartOk({ clientProperties, mechanism, response }: Method<'connection.start-ok'>): Promise<void> {
    this.#state = 'securing'
    this.client = readClientProperties(clientProperties)
    return this.#authenticate(mechanism, response)
  }

  async #authenticate(mechanism: string, response: Buffer): Promise<void> {
    await this.#login.authenticate(mechanism, response, this.clientId ?? '', (tenant) => {
      this.#departing = { mechanism, response }
      return this.deps.handOvers?.move(this, tenant)
    })
    if (this.#state !== 'securing') return
    this.#state = 'tuning'
    this.output.send(0, this.#offer)
  }

  #onTuneOk(method: Method<'connection.tune-ok'>): void {
    checkTuning(this.#offer, method)
    this.#state = 'opening'
    this.#channelsMax = method.channelMax
    this.#decoder.frameBytesMax = this.output.frames.frameBytesMax = method.frameMax
    if (method.heartbeat === 0) return
    this.#heartbeats = new Heartbeats(this.deps.ports.clock, method.heartbeat, {
      isPaused: () => this.input.isPaused,
      send: () => this.output.frames.heartbeat(),
      onSilent: () => this.#drop('its client has missed its heartbeats'),
    })
  }

  #onOpen({ virtualHost }: Method<'connection.open'>): void {
    checkAvailability(this.deps)
    this.#authorize(virtualHost)
    this.deps.shared.network.deadlines.remove(this)
    this.vhost = virtualHost
    this.#state = 'running'
    this.output.send(0, { name: 'connection.open-ok', knownHosts: '' })
  }

  async #onUpdateSecret({ newSecret }: Method<'connection.update-secret'>): Promise<void> {
    const access = this.scope?.access
    await this.#login.updateSecret(newSecret, this.clientId ?? '')
    if (this.scope?.access !== access) this.reauthorize()
    if (this.#state === 'running') this.output.send(0, { name: 'connection.update-secret-ok' })
  }

  /** Close-ok means that published messages are stored, unacknowledged ones are requeued, and exclusive queues are gone. */
  #onCloseRequest(): void {
    if (++this.#closeRequests > CLOSE_REQUESTS_MAX) return
    if (this.#closeTimer !== undefined) this.#confirmClose()
    else
      this.#finish()
        .then(() => this.#release())
        .then(() => this.#confirmClose())
        .catch((error: unknown) => this.fail(error, 0))
  }

  /** Applies the current login to the virtual host. */
  #authorize(vhost: string): void {
    const scope = must(this.#login.sasl.authorizedScope, 'a connection closes when its access is revoked')
    const userName = this.#login.sasl.name ?? ''
    checkVirtualHost(this.deps.topology.vhosts, vhost, scope.access, userName)
    this.#authorizer ??= new Authorizer(scope, userName, vhost)
  }

  #openChannel(number: number, methodId: number): void {
    // A client may confirm a close that crossed its own.
    if (methodId === METHODS['channel.close-ok'].id) return
    // As in RabbitMQ, channel_max limits how many channels are open, and not their numbers.
    const { size } = this.#channels
    if (size >= this.#channelsMax) {
      this.fail(new AmqpError('NOT_ALLOWED', `number of channels opened (${size}) has reached the negotiated channel_max (${size})`), 0)
      return
    }
    if (methodId === 0) throw new AmqpError('UNEXPECTED_FRAME', 'expected method frame, got non method frame instead')
    if (methodId !== METHODS['channel.open'].id) throw new AmqpError('CHANNEL_ERROR', "expected 'channel.open'")
    if (!this.deps.shared.network.heapBudget.take(CHANNEL_HEAP_BYTES))
      throw new AmqpError('RESOURCE_ERROR', 'the node has no memory for another channel')
    this.#channels.set(number, new AmqpChannel(this, number))
    this.output.send(number, { name: 'channel.open-ok', channelId: EMPTY })
  }

  #switchTo(channel: AmqpChannel | undefined): void {
    this.#current?.endFrames()
    this.#current = channel
  }

  #pauseConsumers(isPaused: boolean): void {
    for (const channel of this.#channels.values()) for (const consumer of channel.consumers) consumer.setPaused(isPaused)
  }

  /** Ignores further requests, and resolves when the earlier ones are complete. */
  async #finish(): Promise<void> {
    if (this.#state !== 'running' && this.#state !== 'finishing') return
    this.#state = 'finishing'
    this.#pauseConsumers(true)
    await Promise.all(Array.from(this.#channels.values(), (channel) => channel.finish()))
  }

  /** A client without confirms may disconnect right after its last publish. An alarm may last indefinitely, so it is not waited out. */
  #cleanUpDisconnected(): Promise<void> {
    const { ports, topology } = this.deps
    const finished = this.isBlocked ? Promise.resolve() : waitAtMost(ports.clock, DRAIN_MS_MAX, this.#finish())
    const cleanup = finished.then(() => {
      this.#end()
      return this.#release()
    })
    topology.noteCleanup(this.id, cleanup)
    return cleanup
  }

  /** Ends all channels now. Resolves when their messages are requeued and the exclusive queues are deleted. */
  #release(): Promise<void> {
    if (this.#released !== undefined) return this.#released
    const { shared, topology, ports } = this.deps
    this.#state = 'closed'
    this.#heartbeats?.stop()
    this.#login.sasl.close()
    shared.network.deadlines.remove(this)
    this.#released = Promise.all(Array.from(this.#channels.values(), (channel) => channel.abort()))
      .then(() => topology.releaseConnection(this.id, this.isLost))
      .catch((error: unknown) => ports.crash(errorOf(error)))
    topology.noteCleanup(this.id, this.#released)
    this.#channels.clear()
    this.input.close()
    return this.#released
  }

  /** Sends connection.close, unless the client could not understand it yet. */
  #close(error: AmqpError, methodId: number): void {
    const state = this.#state
    if (state === 'closed') return
    void this.#release()
    if (this.#isEnded || state === 'header' || (state === 'securing' && !this.client.acceptsLoginFailure)) this.#end()
    else {
      this.output.send(0, { name: 'connection.close', ...closeArguments(error, methodId) })
      this.#awaitDisconnect()
    }
  }

  #confirmClose(): void {
    if (this.#isEnded) return
    this.output.send(0, { name: 'connection.close-ok' })
    this.#awaitDisconnect()
  }

  /** The client closes the socket. Its other threads may still be writing or closing, and would report our closing it as an error. */
  #awaitDisconnect(): void {
    this.#closeTimer ??= this.deps.ports.clock.after(CLOSE_MS_MAX, () => this.#socket.destroy())
  }

  /** Closes the socket after the remaining output. */
  #end(): void {
    void this.#release()
    if (this.#isEnded) return
    this.#isEnded = true
    this.output.frames.flush()
    this.#socket.end(CLOSE_MS_MAX)
  }

  /** Closes the socket of a client that does not respond. */
  #drop(why: string): void {
    this.logRefusal(`${CLOSED}: ${why}`)
    this.#socket.destroy()
  }
}

/** An unavailable cluster is reported as 320, after which clients reconnect. Anything unexpected is a bug and stops the process. */
function replyTo(cause: unknown, { ports }: AmqpContext): AmqpError {
  if (cause instanceof AmqpError) return cause
  if (isPlatformError(cause)) return new AmqpError(cause.retry === 'never' ? 'INTERNAL_ERROR' : 'CONNECTION_FORCED', cause.message)
  ports.crash(errorOf(cause))
  return new AmqpError('INTERNAL_ERROR', 'see the log of the server')
}
