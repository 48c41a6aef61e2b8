// SPDX-License-Identifier: Apache-2.0
// A source connector running on this node: keeps the source connected and publishes the messages it receives.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { AmqpGateway } from '#contract/client/amqp-gateway'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { Ingest } from '#contract/http/ingest'
import type { PublishOwner } from '#messaging'
import type { SourceDefinition } from '../definition/definition.ts'
import { oversizeReason, type ReceivedMessage } from '../source/received-message.ts'
import type { DrainServices, Ingress, Receiver, Source, SourceEnd } from '../source/source.ts'
import { ConnectorStatus } from './connector-status.ts'
import { DeadLetters } from './dead-letters.ts'
import { BLOCKED_MS, classifyThrown, RetryWaits } from './retry-waits.ts'
import type { Run, RunStats } from './run.ts'
import type { RunServices, SourceScope } from './sink-run.ts'

/** Append rejections that a retry may overcome. */
const TRANSIENT_REASONS: readonly string[] = ['busy', 'stopping', 'removed']

const LOSS_LOG_MS = 10_000

/** The producer identity by which the logs deduplicate a source's messages. */
export interface SourceIdentity {
  readonly publisher: number
  /** Increases at every failover. */
  readonly epoch: number
  /** The filters of the previous run. */
  readonly filtersBefore: readonly string[]
}

export class SourceRun implements Run {
  readonly #definition: SourceDefinition
  readonly #identity: SourceIdentity
  readonly #services: RunServices
  readonly #source: Source
  readonly #status: ConnectorStatus
  readonly #deadLetters: DeadLetters
  readonly #waits: RetryWaits
  readonly #losses: RateLimitedLog
  #working: Promise<void> | undefined
  /** The topic whose unusable schema has refused a message. Later messages wait too, or each redelivery would store them again. */
  #blockedTopic: string | undefined
  /** The current attempt has had a healthy connection. */
  #hasWorked = false
  #written = 0
  #filtered = 0
  #lost = 0
  #lostAtMs: number | undefined
  #waiting = 0
  #backlog: number | undefined

  constructor(definition: SourceDefinition, identity: SourceIdentity, services: RunServices) {
    const { ports, logger, frame, messageBytesMax } = services
    const { name, source, settings, filters } = definition
    const { clock, random, sources } = ports
    this.#definition = definition
    this.#identity = identity
    this.#services = services
    this.#status = new ConnectorStatus(name, clock, logger, 'starting', definition.redact)
    this.#deadLetters = new DeadLetters(services, name, this.#status)
    this.#waits = new RetryWaits(clock, random.stream('connectors'))
    this.#losses = new RateLimitedLog({ clock, logger }, 'error', 'a source has lost a message that cannot be stored', LOSS_LOG_MS)
    this.#source = source.open(settings, filters, {
      name,
      cluster: frame.identity,
      kafka: services.kafka,
      kafkaClusterId: services.kafkaClusterId,
      filtersBefore: identity.filtersBefore,
      clock,
      hashing: ports.hashing,
      socket: (address, handler) => sources.socket(address, handler),
      connectionsOf: services.connectionsOf,
      reportTrouble: (trouble) => this.#fail(trouble),
      reportBacklog: (messages) => {
        this.#backlog = messages
      },
      drain: services.amqp && this.#drainServicesOf(services.amqp),
      messageBytesMax,
    })
  }

  get ingest(): Ingest | undefined {
    return this.#source.ingest
  }

  start(): void {
    this.#working = this.#work()
  }

  wake(): void {
    this.#waits.wake()
  }

  async stop(): Promise<void> {
    this.#waits.stop()
    this.#source.close()
    await this.#working
  }

  offsets(): readonly [] {
    return []
  }

  stats(): RunStats {
    const { trouble, lastError } = this.#status
    const { count: deadLetters } = this.#deadLetters
    const [written, lost, buffered] = [this.#written, this.#lost, this.#backlog ?? this.#waiting]
    return {
      trouble,
      lastError,
      written,
      deadLetters,
      lost,
      lostAtMs: this.#lostAtMs,
      buffered,
      unread: 0,
      oldestMs: undefined,
      isAtRisk: false,
    }
  }

  accounts() {
    const inputs = { forwarded: this.#written, filtered: this.#filtered, deadLettered: this.#deadLetters.count }
    return { inputs, whereErrors: this.#status.whereErrors }
  }

  readonly #onWhereError = (reason: string): void => {
    this.#status.whereFailed(reason)
    this.#services.counters.whereErrors.add(1)
  }

  get #scope(): SourceScope {
    return this.#services.scopes[this.ingest === undefined ? 'connector' : 'http']
  }

  async #work(): Promise<void> {
    for (let attempt = 0; !this.#waits.isStopped; attempt++) {
      if (!(await this.#waits.until(this.#services.mayWrite))) return
      if (this.ingest === undefined && !(await this.#waitOutAlarm())) return
      this.#hasWorked = false
      const end = await this.#receive()
      if (this.#waits.isStopped) return
      if (this.#hasWorked) attempt = 0
      this.#fail(end)
      if (end.kind === 'blocked') await this.#waits.sleep(BLOCKED_MS)
      else await this.#waits.backOff(attempt)
    }
  }

  /** Stays disconnected during an alarm, so that the remote system keeps the backlog. Returns false if the run has stopped. */
  async #waitOutAlarm(): Promise<boolean> {
    const refusal = this.#alarm()
    if (refusal === undefined) return true
    this.#status.failed('retrying', refusal)
    return await this.#waits.until(() => this.#alarm() === undefined && this.#services.mayWrite())
  }

  /** Why nothing can be stored. A rate only slows the source down. */
  #alarm(): string | undefined {
    const obstacle = this.#blockedTopic === undefined ? undefined : this.#scope.obstacleTo(this.#blockedTopic)
    if (obstacle !== undefined) return obstacle
    this.#blockedTopic = undefined
    const refusal = this.#scope.refusal()
    return refusal !== undefined && this.#scope.gate() === 'rate' ? undefined : refusal
  }

  #succeed(): void {
    this.#hasWorked = true
    this.#status.succeeded()
  }

  #fail({ kind, reason }: SourceEnd): void {
    this.#status.failed(kind === 'blocked' ? 'blocked' : 'retrying', reason)
  }

  async #receive(): Promise<SourceEnd> {
    try {
      return await this.#source.receive((receiver) => this.#ingressOf(receiver))
    } catch (error) {
      return classifyThrown(error)
    }
  }

  #ingressOf(receiver: Receiver): Ingress {
    const { publisher, epoch } = this.#identity
    const { store } = this.#services
    const logs = new Map<number, LogId>()
    const owner: PublishOwner = {
      publishEpoch: epoch,
      published: (tag, outcome) => {
        this.#waiting--
        const refusal = receiver.refused && refusalOf(outcome)
        if (refusal === undefined) receiver.settled(tag, this.#isSafe(outcome), outcome.kind === 'rejected' ? outcome.problem : undefined)
        else receiver.refused?.(tag, refusal)
      },
    }
    return {
      take: (message, sequence, tag) => {
        const log = this.#take(message, sequence, receiver, owner, tag)
        if (sequence >= 0 && log !== undefined) logs.set(sequence, log)
      },
      skip: () => void this.#filtered++,
      lose: (reason) => this.#lose(reason),
      throttled: () => (this.#scope.gate() === 'rate' ? this.#scope.resumed() : undefined),
      quotaRefusal: () => (['rate', 'quota'].includes(this.#scope.gate()) ? this.#scope.refusal() : undefined),
      sequences: async () => new Set((await store.unreleased(publisher)).map(({ sequence }) => sequence)),
      release: async (sequence) => {
        const log = logs.get(sequence)
        logs.delete(sequence)
        await store.release(publisher, sequence, log, epoch)
      },
      forget: () => store.forget([publisher]),
      reportHealthy: () => this.#succeed(),
    }
  }

  #drainServicesOf(amqp: AmqpGateway): DrainServices {
    return {
      amqp,
      reportHealthy: () => this.#succeed(),
      reportStored: (messages) => {
        this.#written += messages
        this.#services.counters.written.add(messages)
      },
      refusal: () => this.#scope.refusal() ?? (this.#services.mayWrite() ? undefined : 'this node cannot reach the metadata'),
      deadLetter: (message, reason) => this.#deadLetter(message, reason),
    }
  }

  /** The log that the message goes to; undefined when it is not published. */
  #take(message: ReceivedMessage, sequence: number, receiver: Receiver, owner: PublishOwner, tag: number): LogId | undefined {
    const { ports, mayWrite, frame, messageBytesMax } = this.#services
    const { source, settings, accepts, compute, payloadType } = this.#definition
    message.payloadType = payloadType
    const refusal = this.#alarm()
    if (refusal !== undefined || !mayWrite()) {
      receiver.settled(tag, false, refusal)
      return undefined
    }
    try {
      if (!accepts(message, undefined, this.#onWhereError)) {
        this.#filtered++
        receiver.settled(tag, true)
        return undefined
      }
      if (compute !== undefined) message.fields = compute(message)
      const { topic, payload, qos, retain, properties } = source.publishedAs(settings, message, frame.identity)
      if (payload.length > messageBytesMax)
        throw new PlatformError(ERROR_CODES.tooLarge, `a message of ${payload.length} bytes exceeds mqtt.max_packet_size`)
      // The sender of any other source cannot be told, so the message becomes a dead letter.
      const sizeProblem = this.ingest === undefined ? this.#scope.checkSize(payload.length, topic) : undefined
      if (sizeProblem !== undefined) throw new PlatformError(ERROR_CODES.invalid, sizeProblem)
      const headers = frame.encode(properties)
      const { expirySeconds } = message
      const expiryMs = expirySeconds === undefined ? 0 : ports.clock.realtime() + expirySeconds * 1000
      const { publisher } = this.#identity
      this.#waiting++
      const author = { clientId: undefined, address: `connector ${this.#definition.name}` }
      this.#scope.charge(1, payload.length, payload.length + headers.length)
      // Other sources acknowledge the message to a system that then deletes it.
      const qosFloor = this.ingest === undefined ? 1 : 0
      if (this.ingest === undefined && this.#scope.obstacleTo(topic) !== undefined) this.#blockedTopic = topic
      const isAcknowledged = receiver.refused === undefined
      const outgoing = {
        topic,
        qos,
        qosFloor,
        retain,
        mustRetain: this.ingest !== undefined,
        publisher,
        expiryMs,
        sequence,
        headers,
        payload,
        author,
        isAcknowledged,
      } as const
      return this.#scope.submit(outgoing, owner, tag)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      // A message that becomes a dead letter is stored too.
      if (this.ingest === undefined && this.#services.quota !== undefined) this.#scope.charge(1, message.payload.length)
      if (receiver.refused !== undefined) receiver.refused(tag, error)
      else void this.#refuse(message, error).then((isSafe) => receiver.settled(tag, isSafe))
      return undefined
    }
  }

  /** Resolves with false when the message must be redelivered. */
  async #refuse(message: ReceivedMessage, error: PlatformError): Promise<boolean> {
    const { topic, payload } = message
    if (payload.length <= this.#services.messageBytesMax) return await this.#deadLetter(message, error.message)
    this.#lose(oversizeReason(topic, payload.length))
    return true
  }

  #lose(reason: string): void {
    const { name, redact } = this.#definition
    this.#lost++
    this.#lostAtMs = this.#services.ports.clock.realtime()
    this.#services.counters.lost.add(1)
    this.#status.refused(reason)
    this.#losses.log({ connector: name, reason: redact(reason) })
  }

  #deadLetter(message: ReceivedMessage, reason: string): Promise<boolean> {
    const { source, settings } = this.#definition
    return this.#deadLetters.add(message, reason, source.destinationOf?.(settings, message))
  }

  /** Whether to acknowledge the message: it is stored, or permanently rejected. */
  #isSafe(outcome: AppendOutcome): boolean {
    const { written } = this.#services.counters
    if (outcome.kind === 'appended') {
      this.#written++
      written.add(1)
      return true
    }
    const refusal = refusalOf(outcome)
    if (refusal === undefined) return false
    this.#lose(refusal.message)
    return true
  }
}

/** The error of a permanent rejection; otherwise undefined. */
function refusalOf(outcome: AppendOutcome): PlatformError | undefined {
  if (outcome.kind !== 'rejected' || TRANSIENT_REASONS.includes(outcome.reason)) return undefined
  if (outcome.reason === 'limit')
    return new PlatformError(ERROR_CODES.quotaExceeded, 'a message was not stored: a limit on retained messages or logs is reached')
  const reason = outcome.reason === 'invalid' ? outcome.problem : outcome.reason
  return new PlatformError(ERROR_CODES.invalid, `a message was not stored: ${reason}`)
}
