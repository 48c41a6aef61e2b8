// SPDX-License-Identifier: Apache-2.0
// One connection of a Kafka client: begins its requests in their order, and sends the responses in the same order.
import { hostOf } from '#base/address'
import { isPlatformError, messageOf } from '#base/error'
import type { Channel, ChannelHandler } from '#base/port/network'
import type { RefusalLog } from '#broker'
import { API_VERSIONS_KEY, readHeader, readRequest, writeResponse } from '../codec/api.ts'
import type { Shape } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { Answer, Caller, Rights, Service } from '../service.ts'
import { API_VERSIONS, apiVersionsOf } from './api-versions.ts'
import { Frames } from './frames.ts'

export interface ConnectionContext {
  /** By key. */
  readonly services: ReadonlyMap<number, Service>
  readonly refusals: RefusalLog
  readonly requestBytesMax: number
  readonly rights: Rights
  readonly crash: (reason: Error) => void
}

/** A request that was begun. */
interface Turn {
  readonly overlaps: boolean
  /** Undefined while it is worked on. */
  response: readonly Buffer[] | undefined
}

/** Requests of one connection that are under way at once. */
const TURNS_MAX = 64
/** With more than this waiting for the socket no request is begun. */
const QUEUED_BYTES_MAX = 1024 * 1024
const CLOSE_GRACE_MS = 5_000

export class KafkaConnection implements ChannelHandler, Caller {
  readonly address: string
  readonly userName = undefined
  readonly rights: Rights
  readonly isTls: boolean
  readonly localHost = '127.0.0.1'
  readonly #context: ConnectionContext
  readonly #channel: Channel
  readonly #frames = new Frames()
  readonly #turns: Turn[] = []
  readonly #onClose = new Set<() => void>()
  #clientId: string | undefined
  #isPaused = false
  #isEnding = false
  #isClosed = false

  constructor(context: ConnectionContext, channel: Channel) {
    this.#context = context
    this.#channel = channel
    this.address = hostOf(channel.remote)
    this.rights = context.rights
    this.isTls = channel.transport === 'tls'
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  whenClosed(closed: () => void): () => void {
    this.#onClose.add(closed)
    return () => this.#onClose.delete(closed)
  }

  close(why: string): void {
    if (this.#isEnding) return
    this.refused(`a Kafka connection was closed: ${why}`)
    this.#isEnding = true
    this.#send()
  }

  refused(sentence: string, fields?: Readonly<Record<string, string | number | undefined>>): void {
    this.#context.refusals.refused({ clientId: this.#clientId, address: this.address }, sentence, fields)
  }

  onData(chunk: Buffer): void {
    if (this.#isEnding) return
    this.#frames.add(chunk)
    this.#work()
  }

  onDrain(): void {
    this.#work()
  }

  onEnd(): void {
    this.#channel.end(CLOSE_GRACE_MS)
  }

  onClose(): void {
    this.#isClosed = this.#isEnding = true
    this.#frames.clear()
    for (const closed of [...this.#onClose]) closed()
  }

  #work(): void {
    while (!this.#isEnding && this.#mayBegin()) this.#begin(this.#frames.take())
    const isPaused = this.#frames.nextKey !== undefined
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    if (isPaused) this.#channel.pause()
    else this.#channel.resume()
  }

  #mayBegin(): boolean {
    const size = this.#frames.nextSize ?? 0
    if (size < 0 || size > this.#context.requestBytesMax) {
      this.close('a request is larger than kafka.request_bytes_max')
      return false
    }
    const key = this.#frames.nextKey
    if (key === undefined || this.#channel.queuedBytes() > QUEUED_BYTES_MAX) return false
    const last = this.#turns.at(-1)
    return last === undefined || (last.overlaps && this.#turns.length < TURNS_MAX && this.#context.services.get(key)?.overlaps === true)
  }

  #begin(frame: Buffer): void {
    const turn: Turn = {
      overlaps: frame.length >= 2 && this.#context.services.get(frame.readInt16BE(0))?.overlaps === true,
      response: undefined,
    }
    this.#turns.push(turn)
    const settle = (response: readonly Buffer[]): void => {
      turn.response = response
      this.#send()
    }
    const fail = (error: unknown): void => {
      if (!isPlatformError(error)) this.#context.crash(error as Error)
      this.close(messageOf(error))
      settle([])
    }
    try {
      const response = this.#respond(frame)
      if (response instanceof Promise) void response.then(settle, fail).then(() => this.#work())
      else settle(response)
    } catch (error) {
      fail(error)
    }
  }

  #respond(frame: Buffer): readonly Buffer[] | Promise<readonly Buffer[]> {
    const { header, reader } = readHeader(frame)
    const { key, version, clientId } = header
    this.#clientId = clientId
    const { services } = this.#context
    if (key === API_VERSIONS_KEY) {
      const ranges = [API_VERSIONS, ...[...services.values()].map(({ api }) => api)]
      if (version >= 0 && version <= API_VERSIONS.versions[1])
        return writeResponse(API_VERSIONS, header, apiVersionsOf(ranges, KAFKA_ERROR.none))
      return writeResponse(API_VERSIONS, { ...header, version: 0 }, apiVersionsOf(ranges, KAFKA_ERROR.unsupportedVersion))
    }
    const service = services.get(key)
    if (service === undefined || version < service.api.versions[0] || version > service.api.versions[1]) {
      this.close(`request ${service?.api.name ?? key} is not served in version ${version}`)
      return []
    }
    const written = (answer: Answer<Shape>): readonly Buffer[] => (answer === undefined ? [] : writeResponse(service.api, header, answer))
    const answer = service.answer(readRequest(service.api, version, reader), { caller: this, version, clientId })
    return answer instanceof Promise ? answer.then(written) : written(answer)
  }

  #send(): void {
    if (this.#isClosed) return
    for (let turn = this.#turns[0]; turn?.response !== undefined; turn = this.#turns[0]) {
      this.#turns.shift()
      for (const piece of turn.response) this.#channel.write(piece)
    }
    if (this.#isEnding && this.#turns.length === 0) this.#channel.end(CLOSE_GRACE_MS)
  }
}
