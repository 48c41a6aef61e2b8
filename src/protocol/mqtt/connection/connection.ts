// SPDX-License-Identifier: Apache-2.0
// One MQTT connection: dispatches incoming packets to their handlers, and implements every way in which the connection can end.

import { hostOf } from '#base/address'
import { assert, must } from '#base/assert'
import { InputCadence } from '#base/async/coalescing'
import type { ListenerAdmission } from '#base/config/listener'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Channel, ChannelHandler } from '#base/port/network'
import { resemblesProxyHeader, UNEXPECTED_PROXY_HEADER } from '#base/proxy/proxy-header'
import { resemblesTlsHandshake, UNEXPECTED_TLS } from '#base/unexpected-tls'
import {
  type Access,
  type ClientScope,
  type Departing,
  type DisconnectCause,
  type ListenerTraffic,
  type ScopeClient,
  SLOW_LOGIN_MS,
  TENANT_UNAVAILABLE,
  type TracedConnection,
} from '#broker'
import { PUBLISHER_NONE } from '#contract/record/record-batch'
import {
  type AckType,
  type AuthPacket,
  type ConnectPacket,
  countPackets,
  type DisconnectPacket,
  PACKET,
  type PacketHandler,
  PacketReader,
  type ProtocolViolation,
  type PublishView,
  REASON,
  type SubscribePacket,
  type UnsubscribePacket,
} from '../codec/index.ts'
import { type Admission, type AuthChannel, Authentication, claimOf, type ServerProof } from '../connect/authenticate.ts'
import { type Accepted, checkConnect, clientIdOf, findTakeover, openScope, openSession } from '../connect/connect.ts'
import { mustFollow, refuseBeforeWill } from '../connect/previous-will.ts'
import { admitsToSession, refusedSession } from '../connect/session-ownership.ts'
import type { MqttContext } from '../context.ts'
import { handleAcknowledgement } from '../publish/acknowledge.ts'
import { copyOfPublish, handlePublish, prepareRetained } from '../publish/publish.ts'
import { reportTooLarge } from '../session/dropped-messages.ts'
import type { SessionCore } from '../session/session-core.ts'
import { reauthorizeSession } from '../subscribe/reauthorize.ts'
import { queueSubscribe } from '../subscribe/subscribe.ts'
import { queueUnsubscribe } from '../subscribe/unsubscribe.ts'
import { closeReasonOf } from './close-reason.ts'
import { causeOf, reportTakeover } from './disconnect-cause.ts'
import { Inbound } from './inbound.ts'
import { grantedKeepAlive, KeepAlive, type KeepAliveClient } from './keep-alive.ts'
import { type ConnectInfo, ListedClient } from './listed-client.ts'
import { Outgoing } from './outgoing.ts'
import { PublishHold } from './publish-hold.ts'
import { refusalMessage } from './refusal.ts'
import { tracedConnection } from './traced-connection.ts'
import { ValidationPacer } from './validation-pacer.ts'

/** How long a closing connection may take to flush its output. */
const GRACE_MS = 2_000
/** Unacknowledged incoming messages at which the socket is paused. */
const INBOUND_MAX = 8_192
/** Bytes buffered while the session is opened: enough for a client that connects, publishes and disconnects without waiting. */
const AHEAD_BYTES_MAX = 64 * 1024

/** The state that all connections of one listener share. */
interface MqttListener {
  readonly name: string
  readonly admission: ListenerAdmission
  readonly traffic: ListenerTraffic
}

export class Connection implements Departing, PacketHandler, KeepAliveClient, ScopeClient, AuthChannel {
  scope: ClientScope | undefined
  readonly #context: MqttContext
  readonly #channel: Channel
  readonly #reader: PacketReader
  readonly #out: Outgoing
  readonly #inbound: Inbound
  readonly #listener: MqttListener
  #session: SessionCore | undefined
  /** Set once CONNECT is accepted. */
  #listed: ListedClient | undefined
  #clientId: string | undefined
  /** Set during authentication, and kept if the client may re-authenticate. */
  #authentication: Authentication | undefined
  readonly #keepAlive: KeepAlive
  readonly #cadence = new InputCadence()
  /** Packets of the current chunk that acknowledge a delivery and that no further delivery is waiting for. */
  #passiveAcks = 0
  #hold: PublishHold | undefined
  #pacer: ValidationPacer | undefined
  #delayedClose: Timer | undefined
  /** A PUBLISH has been read, and waits before it is handled. */
  #holdsMessage = false
  #ended = false
  #closed = false
  resumeDeliveries(): void {
    if (!this.#ended) this.#session?.resume()
  }

  /** The client has closed its side. Input received earlier is still processed. */
  #isInputOver = false
  #cause: DisconnectCause = 'lost'
  /** The client disconnected normally, which discards its will message [MQTT-3.14.4-3]. */
  #withoutWill = false
  #opening: Promise<void> | undefined
  /** Set from CONNECT until CONNACK. A probe, such as a health check, asks for nothing that would outlast its connection. */
  #login: { readonly sinceMs: number; readonly isProbe: boolean; hasPublished?: boolean } | undefined
  #overdueWill: Accepted['overdueWill']
  /** The client id, while this connection is queued behind others with the same id. */
  #waitsFor: string | undefined
  /** Set while the connection waits for the broker of its tenant. */
  #departing: { readonly packet: ConnectPacket; readonly body: Buffer | undefined } | undefined

  constructor(context: MqttContext, channel: Channel, listener: MqttListener) {
    this.#context = context
    this.#channel = channel
    this.#listener = listener
    this.#reader = new PacketReader(this, context.readerLimits, context.propertyCursor)
    this.#out = new Outgoing(context, channel, listener.traffic, this)
    this.#inbound = new Inbound(context, channel, this)
    this.#keepAlive = new KeepAlive(context.clock, context.deadlines, context.config.connectTimeout, this)
    if (context.traces.size > 0) context.traces.tapIfMatching(this.traced)
  }

  get clientId(): string | undefined {
    return this.#session?.clientId ?? this.#clientId
  }

  get userName(): string | undefined {
    return this.#session?.access.principal.userName
  }

  /** A client that has closed its side may still read. Its probe or pipelined requests are therefore answered if that is quick. */
  get hasLeft(): boolean {
    const login = this.#login
    if (this.#ended || login === undefined) return this.#ended
    if (!this.#isInputOver || this.cannotRetry) return false
    return (!login.isProbe && this.#reader.keptBytes === 0) || this.#context.clock.monotonic() - login.sinceMs >= SLOW_LOGIN_MS
  }

  get isSilent(): boolean {
    return this.#isInputOver && this.#reader.keptBytes === 0
  }

  get cannotRetry(): boolean {
    if (!this.#isInputOver || this.#login === undefined) return false
    this.#login.hasPublished ??= countPackets(PACKET.publish, this.unread) > 0
    return this.#login.hasPublished
  }

  // ---- the channel

  get borrowsChunks(): boolean {
    return true
  }

  onData(chunk: Buffer): void {
    if (this.#ended) return
    if (this.#inbound.ahead?.buffer(chunk) === true) {
      this.#keepAlive.extend()
      return
    }
    const { metrics, clock } = this.#context
    const nowMs = clock.monotonic()
    // The session may have moved while this process was stalled, so its input waits until that is known.
    const lapse = this.#session && this.#context.lease?.lapse(nowMs)
    if (lapse !== undefined) this.#reader.suspend()
    const isLone = clock.coalescer?.isActive !== true && clock.fastPath?.begin(chunk.length)
    metrics.bytesReceived.add(chunk.length)
    const packetsBefore = this.#reader.packetCount
    this.#passiveAcks = 0
    this.#hold?.expect(chunk.length)
    const isFirst = packetsBefore === 0 && this.#reader.unread.length === 0
    if (isFirst && resemblesProxyHeader(chunk)) this.#refuse(UNEXPECTED_PROXY_HEADER)
    else if (isFirst && resemblesTlsHandshake(chunk)) {
      metrics.malformedPackets.add(1)
      this.#refuse(UNEXPECTED_TLS)
    } else this.#reader.push(chunk)
    if (lapse !== undefined) this.#pacing.suspendFor(lapse)
    const packets = this.#reader.packetCount - packetsBefore
    this.#keepAlive.onReceived(chunk.length, packets > 0, nowMs)
    if (packets === 0 || packets > this.#passiveAcks) clock.coalescer?.noteInput(this.#cadence, nowMs)
    if (this.#session !== undefined) this.#charge(chunk.length)
    else if (this.#reader.keptBytes > AHEAD_BYTES_MAX) this.#channel.pause()
    if (isLone) clock.fastPath?.end()
  }

  onPart(bytes: number): void {
    this.#keepAlive.onReceived(bytes, false)
  }

  onDrain(): void {
    this.#out.drained()
    this.#session?.resume()
  }

  /** The client has closed its side and may still read, as `nc` does. */
  onEnd(): void {
    this.#inbound.flush()
    this.#isInputOver = true
    this.#context.changes.run(() => this.#finishInput())
  }

  onSpooledEnd(): void {
    this.scope?.drain()
  }

  /** What has arrived is still handled, at the allowed rate. */
  onBroken(): void {
    this.#out.discard()
    this.scope?.drain()
    this.#checkCutOff()
  }

  /** A reset drops the input that the client's kernel still had. */
  #checkCutOff(): void {
    if (!this.#isInputOver && this.#inbound.ahead?.blocksSocket === true) this.#inbound.reportLoss(this.scope)
  }

  onClose(error: Error | undefined): void {
    if (error !== undefined) this.#checkCutOff()
    this.#closed = true
    this.#out.discard()
    if (this.#ended) this.#unregister()
    else this.onEnd()
  }

  /** False while unstored messages, subscription changes or unread replies exceed their limits. */
  get relieved(): boolean {
    const session = this.#session
    return !this.#out.overfull && (session === undefined || (session.inbound.size < INBOUND_MAX && session.changes.hasCapacity))
  }

  get publisher(): number {
    return this.#session?.uid ?? PUBLISHER_NONE
  }

  get listenerTraffic(): ListenerTraffic {
    return this.#listener.traffic
  }

  resumeReading(): void {
    if (this.#ended) return
    // The pause must not count against the keep alive.
    this.#keepAlive.extend()
    this.#inbound.release()
  }

  get isHeld(): boolean {
    return this.#inbound.held
  }

  get unread(): Buffer {
    return this.#reader.unread
  }

  get keepAliveMs(): number {
    return this.#keepAlive.intervalMs
  }

  sendPingresp(): void {
    // A failed write would discard the socket's unread input.
    this.#channel.probe?.()
    this.#out.sendPingresp()
  }

  get waitingBytes(): number {
    return this.#channel.queuedBytes()
  }

  get takenBytes(): number {
    return this.#out.takenBytes
  }

  onTimeout(): void {
    const { changes } = this.#context
    if (this.#session !== undefined) changes.run(() => this.disconnect(REASON.keepAliveTimeout))
    else
      changes.run(() => {
        // The client may have been accepted while this callback was queued.
        if (this.#session !== undefined) return
        const isWaitingForServer = this.#opening !== undefined && this.#reader.isPaused
        if (isWaitingForServer)
          this.#refuseConnect(REASON.serverUnavailable, 'a client is refused: it could not be let in within mqtt.connect_timeout')
        else this.#refuse('a client did not connect within mqtt.connect_timeout')
      })
  }

  // ---- the packets

  onConnect(packet: ConnectPacket, body?: Buffer): void {
    this.#clientId = packet.clientId || undefined
    this.#out.setVersion(packet.version, packet.maximumPacketSize, packet.requestProblemInformation)
    this.#out.setAliasMaximum(packet.topicAliasMaximum)
    if (this.leavesForTenant(packet, body)) return
    const refusal = checkConnect(this.#context, hostOf(this.#channel.remote), packet)
    if (refusal !== REASON.success) {
      this.#refuseConnect(refusal)
      return
    }
    // Packets pipelined behind CONNECT wait for the session.
    this.#reader.pause()
    this.#login = { sinceMs: this.#context.clock.monotonic(), isProbe: packet.cleanStart && packet.will === undefined }
    this.#opening = this.#context.fullDisk.during(this, this.#open(packet))
  }

  onPublish(publish: PublishView): void {
    const session = this.#session
    if (session === undefined) {
      this.#refuseBeforeConnack()
      return
    }
    const overdue = this.#overdueWill
    if (overdue !== undefined && mustFollow(overdue, session, publish)) {
      this.#publishAfterWill(overdue.firstAttempt, session, publish)
      return
    }
    if (session.scope.isInDebt) {
      this.#handleAfter(session.scope.debtRepaid(), publish, (copy) => this.onPublish(copy))
      return
    }
    const lookup = publish.retain ? prepareRetained(session, publish) : undefined
    if (lookup === undefined) this.#publish(session, publish)
    else this.#handleAfter(lookup, publish, (copy) => this.#publish(session, copy))
  }

  #publish(session: SessionCore, publish: PublishView): void {
    const isOverQuota = this.#inbound.published(session.scope, publish.payloadEnd - publish.topicStart)
    const reasonCode = handlePublish(session, publish)
    if (reasonCode === REASON.protocolError) this.#context.metrics.malformedPackets.add(1)
    if (reasonCode !== REASON.success) this.disconnect(reasonCode)
    // A chunk may hold many seconds' worth of a tenant's rate.
    else if (isOverQuota && this.#inbound.charge(session.scope, 0) === 'rate') this.#pacing.suspendFor(session.scope.resumed())
  }

  #handleAfter(work: Promise<void>, publish: PublishView, handle: (copy: PublishView) => void): void {
    const copy = copyOfPublish(publish)
    this.#holdsMessage = true
    const confirmed = work.then(() => this.#context.lease?.lapse(this.#context.clock.monotonic()))
    const handled = confirmed.then(() => {
      this.#holdsMessage = false
      if (!this.#ended) handle(copy)
    })
    this.#pacing.suspendFor(handled)
  }

  /** `storing` is undefined if the will message's topic has proved unavailable. */
  #publishAfterWill(storing: Promise<void> | undefined, session: SessionCore, publish: PublishView): void {
    if (storing === undefined) {
      const reasonCode = refuseBeforeWill(session, publish)
      if (reasonCode !== REASON.success) this.disconnect(reasonCode)
    } else this.#handleAfter(storing, publish, (copy) => this.onPublish(copy))
  }

  chargeValidation(elapsedMs: number): void {
    this.#pacing.charge(elapsedMs)
  }

  get #pacing(): ValidationPacer {
    this.#pacer ??= new ValidationPacer(this.#context, this.#reader, this.#inbound, () => {
      if (this.#ended) return
      this.#keepAlive.extend()
      this.#charge(0)
      this.#finishInput()
    })
    return this.#pacer
  }

  onAck(type: AckType, packetId: number, reasonCode: number): void {
    if (type !== PACKET.pubrel && this.#session?.awaitsAcks === false) this.#passiveAcks++
    if (this.#session === undefined) this.#refuseBeforeConnack()
    else if (handleAcknowledgement(this.#session, type, packetId, reasonCode) !== REASON.success)
      this.disconnect(REASON.protocolError, 'a client acknowledged a message by the wrong packet')
  }

  onSubscribe(packet: SubscribePacket): void {
    if (this.#session === undefined) this.#refuseBeforeConnack()
    else this.#changed(this.#session, queueSubscribe(this.#session, packet, this.#out))
  }

  onUnsubscribe(packet: UnsubscribePacket): void {
    if (this.#session === undefined) this.#refuseBeforeConnack()
    else this.#changed(this.#session, queueUnsubscribe(this.#session, packet, this.#out))
  }

  onDecodeSlice(): void {
    if (this.#session === undefined) this.#refuseBeforeConnack()
    else this.chargeValidation(Number.POSITIVE_INFINITY)
  }

  #changed({ changes }: SessionCore, isTaken: boolean): void {
    if (!isTaken) this.disconnect(REASON.quotaExceeded)
    this.#hold ??= new PublishHold(this.#context.clock, this.#reader, changes, (isOver) => {
      if (isOver) this.#hold = undefined
      this.#charge(0)
      this.#finishInput()
    })
    this.#hold.changed()
  }

  onPingreq(): void {
    if (this.#session === undefined) this.#refuseBeforeConnack()
    else if (this.#inbound.ahead?.takeAnswer() !== true) this.sendPingresp()
  }

  onDisconnect(packet: DisconnectPacket): void {
    const session = this.#session
    const { sessionExpirySeconds } = packet
    if (session !== undefined && sessionExpirySeconds !== undefined) {
      // A Session Expiry Interval of zero cannot be raised [MQTT-3.14.2-2].
      if (!session.persistent && sessionExpirySeconds > 0) {
        this.disconnect(REASON.protocolError)
        return
      }
      session.setExpiry(sessionExpirySeconds)
    }
    this.#withoutWill = packet.reasonCode === REASON.normalDisconnection
    this.#cause = 'client'
    this.#reader.stop()
    this.#context.changes.run(() => this.#endQuietly())
  }

  onAuth(packet: AuthPacket): void {
    const reasonCode = this.#authentication?.receive(packet) ?? REASON.protocolError
    if (reasonCode === REASON.success) return
    if (this.#session === undefined) this.#refuseConnect(reasonCode)
    else this.disconnect(reasonCode)
  }

  /** While it is being authenticated, a client sends nothing but AUTH and DISCONNECT [MQTT-3.1.2-30]. */
  #refuseBeforeConnack(): void {
    this.#refuseConnect(REASON.protocolError)
  }

  // ---- tenants

  leavesForTenant(packet: ConnectPacket, body?: Buffer): boolean {
    const { claims } = this.#context.security
    const tenant = claims.tenantOf(claimOf(packet), this.#listener.admission)
    if (tenant === claims.own) return false
    this.#reader.pause()
    this.#departing = { packet, body: body && Buffer.from(body) }
    this.#opening = this.#moveTo(tenant)
    return true
  }

  async #moveTo(tenant: string | undefined): Promise<void> {
    const failure = tenant === undefined ? 'refused' : await this.#context.handOvers?.move(this, tenant)
    if (failure === 'unavailable') this.#refuseConnect(REASON.serverUnavailable, `a client is refused: ${TENANT_UNAVAILABLE}`)
    else if (failure === 'refused')
      this.#refuseConnect(REASON.badUserNameOrPassword, 'a client is refused: its tenant is unknown, suspended or not allowed here')
  }

  get canDepart(): boolean {
    return !this.#ended && !this.#isInputOver
  }

  passTo(successor: ChannelHandler): void {
    assert(successor instanceof Connection, 'a connection keeps its protocol')
    const { packet, body } = must(this.#departing, 'a connection departs after its CONNECT')
    successor.#reader.continueFrom(this.#reader, body)
    this.#end()
    successor.onConnect(packet)
  }

  // ---- authentication

  sendAuth(reasonCode: number, method: string, data: Buffer | undefined): void {
    this.#out.sendAuth(reasonCode, method, data)
  }

  awaitAuth(): void {
    if (this.#ended) return
    this.#channel.resume()
    this.#reader.resume()
    this.#finishInput()
  }

  pauseReading(): void {
    this.#reader.pause()
  }

  reauthorize(): void {
    if (!this.#ended && this.#session !== undefined) reauthorizeSession(this.#session)
  }

  onReauthenticated(access: Access): void {
    this.scope?.renew(access)
    this.reauthorize()
  }

  onMalformed(violation: ProtocolViolation): void {
    this.#context.metrics.malformedPackets.add(1)
    const message = `closing a connection: ${violation.message}`
    if (this.#session !== undefined) this.disconnect(violation.reasonCode, message)
    else if (this.#reader.version === 0) this.#refuse(message)
    else {
      this.#out.setVersion(this.#reader.version, Number.POSITIVE_INFINITY)
      this.#refuseConnect(violation.reasonCode, message)
    }
  }

  get traced(): TracedConnection {
    const known = () => ({ session: this.#session, clientId: this.clientId })
    return tracedConnection(this.#channel.remote, this.#reader, this.#out, known)
  }

  // ---- the ways to end

  /** Sends DISCONNECT to an MQTT 5 client, logs `message` and closes. */
  disconnect(reasonCode: number, message = refusalMessage(reasonCode)): void {
    if (this.#ended) return
    this.#logRefusal(reasonCode, message)
    this.#cause = causeOf(reasonCode)
    const isRedirect = reasonCode === REASON.useAnotherServer
    if (this.#session !== undefined) this.#out.sendDisconnect(reasonCode, isRedirect ? this.#context.config.serverReference : '')
    this.#end()
    this.#channel.end(GRACE_MS, closeReasonOf(reasonCode))
  }

  /** Until a delayed close, the client is served as usual, except for its messages above QoS 0. */
  closeForRefusal(reasonCode: number, topic: string | undefined): void {
    if (this.#ended || this.#delayedClose !== undefined) return
    const { clock, changes, refusedPublishers } = this.#context
    // An assigned client id never returns.
    const delayMs = topic === undefined ? 0 : refusedPublishers.add(this.#clientId ?? hostOf(this.#channel.remote), topic)
    if (delayMs === 0 || this.#isInputOver) this.disconnect(reasonCode)
    else this.#delayedClose = clock.after(delayMs, () => changes.run(() => this.disconnect(reasonCode)))
  }

  reject(): void {
    this.#refuseConnect(REASON.serverUnavailable)
  }

  takenOver(): void {
    this.#hold?.abort()
    this.#pacer?.runSlice()
    reportTakeover(this.#context, this.#session?.clientId ?? '', this.#channel.remote)
    this.disconnect(REASON.sessionTakenOver)
  }

  tooLarge(): void {
    if (this.#session !== undefined) reportTooLarge(this.#session)
  }

  /** Drops a client that has stopped reading. Its stored messages are kept. */
  stalled(): void {
    if (this.#ended) return
    this.#context.logger.log('info', 'closing a connection: the client has stopped reading', {
      client: this.#session?.clientId,
    })
    this.#cause = 'stalled'
    this.#end()
    this.#channel.destroy('policy')
  }

  fail(error: unknown): void {
    if (this.#ended) return
    this.#context.logger.log('warn', `closing a connection: ${messageOf(error)}`, { client: this.#session?.clientId })
    this.disconnect(isPlatformError(error, ERROR_CODES.stopping) ? REASON.serverShuttingDown : REASON.unspecifiedError)
  }

  evict(reason: 'operator' | 'failover'): void {
    // No DISCONNECT may precede CONNACK, and some clients wait for ever after a close without one.
    if (reason === 'failover' && this.#login !== undefined) this.#refuseConnect(REASON.serverUnavailable)
    else this.disconnect(reason === 'operator' ? REASON.administrativeAction : REASON.useAnotherServer)
  }

  async shutDown(hasOtherBrokers: boolean): Promise<void> {
    // A client that has already closed will not resend, so its pipelined packets are processed first.
    if (this.#closed) await this.#opening
    this.#hold?.abort()
    this.#pacer?.runSlice()
    this.disconnect(hasOtherBrokers ? REASON.useAnotherServer : REASON.serverShuttingDown)
    await this.#opening
    await this.#session?.close(true)
  }

  /** A stopping node still waits until the session is saved. */
  #unregister(): void {
    this.#context.connections.remove(this, this.shutDown(false))
  }

  async #open(packet: ConnectPacket): Promise<void> {
    const context = this.#context
    const clientId = clientIdOf(context, packet)
    try {
      await context.changes.enter()
      if (this.#ended) return
      const admission = await this.#admit(packet, clientId)
      const { scope } = this
      if (admission === undefined || scope === undefined) return
      this.#waitsFor = clientId
      this.#finishInput()
      const open = async (): Promise<SessionCore | undefined> => {
        this.#waitsFor = undefined
        if (this.#ended) return undefined
        const accepted = await openSession(context, this.#out, packet, scope, this.#listener.name, this)
        if (accepted === 'left') return void this.#endQuietly()
        if (typeof accepted === 'number') return void this.#refuseConnect(accepted)
        this.#accept(accepted, packet, clientId, admission.proof)
        return accepted.session
      }
      const entered = await context.sessions.enter(
        clientId,
        this,
        open,
        (held) => admitsToSession(context, admission.access, held),
        (step) => context.logins.openSession(this, step),
      )
      if (entered === 'busy') this.#refuseConnect(REASON.serverBusy)
      else if (entered === 'left') this.#endQuietly()
      else if (entered === 'refused') this.#refuseConnect(refusedSession(context, admission.access))
    } catch (error) {
      context.logger.log('warn', `a session could not be opened: ${messageOf(error)}`, { client: clientId })
      this.#refuseConnect(REASON.serverUnavailable)
    }
    // The connection may have ended while the session was being opened.
    if (!this.#ended || this.#session === undefined) return
    await this.#session.close(!this.#withoutWill)
    context.sessions.remove(clientId, this.#session)
  }

  /** Returns undefined if the client is refused or has disconnected. */
  async #admit(packet: ConnectPacket, clientId: string): Promise<Extract<Admission, { kind: 'admitted' }> | undefined> {
    const authentication = new Authentication(this.#context, this, this.#channel, this.#listener.admission)
    this.#authentication = authentication
    const admission = await authentication.admit(packet, clientId)
    const takeover = admission.kind === 'admitted' ? findTakeover(this.#context, clientId) : undefined
    const isTakeover = takeover !== undefined && (await takeover)
    if (!this.#ended && admission.kind !== 'refused' && this.#departing === undefined && this.hasLeft) this.#endQuietly()
    if (this.#ended || admission.kind === 'left') return undefined
    const opened =
      admission.kind === 'refused' ? admission.reasonCode : openScope(this.#context, packet, admission.access, this, isTakeover)
    if (typeof opened === 'number') this.#refuseConnect(opened)
    else this.scope = opened
    if (admission.kind === 'refused' || this.#ended) return undefined
    if (admission.proof === undefined) this.#authentication = undefined
    return admission
  }

  #accept(accepted: Accepted, packet: ConnectPacket, clientId: string, proof: ServerProof | undefined): void {
    const { config, clock, metrics, clients } = this.#context
    const { session, present, expirySeconds, keepsWill, overdueWill } = accepted
    if (this.hasLeft) this.#endQuietly()
    this.#session = session
    this.#login = undefined
    if (this.#ended) {
      // The client was never online, so its will message would only repeat the previous connection's.
      this.#withoutWill = !keepsWill
      overdueWill?.stop()
      return
    }
    this.#overdueWill = overdueWill
    const granted = grantedKeepAlive(packet, config.keepAliveMax)
    this.#keepAlive.begin(granted)
    const arrived = {
      remote: this.#channel.remote,
      listener: this.#listener.name,
      connectedMs: clock.realtime(),
      keepAliveSeconds: granted,
    }
    this.#listed = new ListedClient(session, connectInfoOf(packet, arrived), this.#out)
    clients.add(this.#listed)
    metrics.connectionsAccepted.add(1)
    reportConnected(session, this.#channel.remote, packet, present)
    const isSent = this.#out.sendConnack(present, {
      assignedClientId: packet.clientId === '' ? clientId : undefined,
      sessionExpirySeconds: expirySeconds === packet.sessionExpirySeconds ? undefined : expirySeconds,
      serverKeepAliveSeconds: granted === packet.keepAliveSeconds ? undefined : granted,
      proof,
      clusterId: accepted.clusterId,
    })
    // CONNACK exceeds the client's Maximum Packet Size, and no DISCONNECT may precede it [MQTT-3.14.0-1].
    if (!isSent) this.#endQuietly()
    // Users and ACL rules may have changed since authentication.
    else reauthorizeSession(session)
    if (!this.#ended) this.#readPipelined(session)
  }

  /** Processes the packets pipelined behind CONNECT, before a takeover can intervene. */
  #readPipelined(session: SessionCore): void {
    const { keptBytes } = this.#reader
    this.#channel.resume()
    this.#reader.resume()
    this.#finishInput()
    this.#charge(keptBytes)
    if (!this.#ended) session.resume()
  }

  #charge(bytes: number): void {
    this.#context.draft.release()
    if (this.scope !== undefined) this.#inbound.charge(this.scope, bytes)
  }

  /** After end of input, closes the connection once all packets are handled and, if the client still reads, acknowledged. */
  #finishInput(): void {
    if (!this.#isInputOver || this.#ended) return
    if (this.#holdsMessage && this.scope?.isInDebt === true) this.scope.drain()
    const { isPaused, keptBytes } = this.#reader
    // A queued connection with no further packets is closed without opening its session.
    if (isPaused && (keptBytes > 0 || this.#holdsMessage || (!this.#closed && this.#waitsFor === undefined))) return
    if (this.#closed || this.#session === undefined || this.#delayedClose !== undefined) this.#endQuietly()
    else void this.#session.acknowledged().then(() => this.#endQuietly())
  }

  #endQuietly(): void {
    this.#end()
    this.#channel.end(GRACE_MS)
  }

  #refuseConnect(reasonCode: number, message = refusalMessage(reasonCode)): void {
    if (this.#ended) return
    this.#logRefusal(reasonCode, message)
    this.#context.metrics.connectionsRefused.add(1)
    this.#out.sendRefusal(reasonCode)
    this.#end()
    this.#channel.end(GRACE_MS, closeReasonOf(reasonCode))
  }

  /** Closes without a reply, because the protocol version is unknown. */
  #refuse(message: string): void {
    if (this.#ended) return
    this.#context.metrics.connectionsRefused.add(1)
    this.#logRefusal(undefined, message)
    this.#end()
    this.#channel.destroy('protocolError')
  }

  #logRefusal(reasonCode: number | undefined, message: string | undefined): void {
    if (message === undefined) return
    const client = { clientId: this.clientId, address: hostOf(this.#channel.remote) }
    // The refusals of a storm share one rate-limited log line.
    const subject = reasonCode === REASON.serverBusy ? '' : undefined
    this.#context.refusals.refused(client, message, reasonCode === undefined ? {} : { code: `0x${reasonCode.toString(16)}` }, subject)
  }

  /** Nothing is read or acknowledged from here on; the session is closed in meta. */
  #end(): void {
    if (this.#ended) return
    this.#ended = true
    if (this.#cause !== 'client' && (this.#holdsMessage || this.#inbound.ahead?.holdsInput === true)) this.#inbound.reportLoss(this.scope)
    this.#inbound.end(this.scope)
    if (this.#session !== undefined) reportDisconnected(this.#session, this.#cause, this.#channel.remote)
    this.#authentication?.end()
    this.#overdueWill?.stop()
    this.#delayedClose?.cancel()
    this.#reader.stop()
    this.#keepAlive.end()
    this.scope?.close()
    if (this.#listed !== undefined) this.#context.clients.remove(this.#listed)
    if (this.#waitsFor !== undefined) this.#context.sessions.leave(this.#waitsFor, this)
    if (this.#closed) this.#out.discard()
    else this.#out.finish()
    void this.#session?.close(!this.#withoutWill)
    if (this.#closed) this.#unregister()
  }
}

const connectInfoOf = ({ version, cleanStart }: ConnectPacket, rest: Omit<ConnectInfo, 'protocolVersion' | 'cleanStart'>): ConnectInfo => ({
  protocolVersion: version,
  cleanStart,
  remote: rest.remote,
  listener: rest.listener,
  connectedMs: rest.connectedMs,
  keepAliveSeconds: rest.keepAliveSeconds,
})

function reportConnected(
  { context, clientId, access }: SessionCore,
  remote: string,
  { version, cleanStart, keepAliveSeconds }: ConnectPacket,
  sessionPresent: boolean,
): void {
  context.systemValues.noteConnected()
  const { userName } = access.principal
  context.events.emit('clientConnected', clientId, { remote, userName, version, cleanStart, sessionPresent, keepAliveSeconds })
}

function reportDisconnected(
  { context: { metrics, events }, clientId, access }: SessionCore,
  reason: DisconnectCause,
  remote: string,
): void {
  metrics.disconnects[reason].add(1)
  events.emit('clientDisconnected', clientId, { reason, remote, userName: access.principal.userName })
}
