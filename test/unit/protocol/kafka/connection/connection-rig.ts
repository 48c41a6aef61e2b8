// SPDX-License-Identifier: Apache-2.0
// Kafka connections without sockets: real users and ACL rules, a manual clock, and services that the test completes.

import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import { LoopShare } from '#base/async/loop-share'
import { DEFAULT_ADMISSION } from '#base/config/listener'
import { lazy } from '#base/lazy'
import type { Metrics } from '#base/port/metrics'
import type { Channel } from '#base/port/network'
import { MemoryPool, type SecuritySettings, securitySettings } from '#broker'
import type { SerialTable } from '#contract/client/cluster/cluster-table'
import { type Api, api } from '../../../../../src/protocol/kafka/codec/api.ts'
import { bytes, int32, type ReadShape, type Shape, type WrittenShape } from '../../../../../src/protocol/kafka/codec/field.ts'
import { KafkaConnection, type KafkaConnectionDeps } from '../../../../../src/protocol/kafka/connection/connection.ts'
import { createConnectionMetrics } from '../../../../../src/protocol/kafka/connection/connection-metrics.ts'
import { Dispatcher } from '../../../../../src/protocol/kafka/connection/dispatcher.ts'
import { FrameDecoder } from '../../../../../src/protocol/kafka/connection/frame-decoder.ts'
import { FramePool } from '../../../../../src/protocol/kafka/connection/frame-pool.ts'
import { ClientQuotas, keyOf, type Quota } from '../../../../../src/protocol/kafka/quota/client-quotas.ts'
import { resourceKindsOf } from '../../../../../src/protocol/kafka/security/acl-permissions.ts'
import { describeAcls } from '../../../../../src/protocol/kafka/security/acl-services.ts'
import { serve } from '../../../../../src/protocol/kafka/service.ts'
import { readResponse, requestFrame } from '../../../../cluster/kafka/wire-client.ts'
import { configOf, scopeRig } from '../../../broker/client/scope-rig.ts'
import { HandClock } from '../../../hand-clock.ts'

/** A Produce-like request: pipelined, and answered when the test takes it from `stores`. */
export const STORE = api({ name: 'Store', key: 0, versions: [0, 0] }, { payload: bytes }, {})
/** A Fetch-like request: returns the given number of bytes, or for 0 waits until its connection closes. */
export const READ = api({ name: 'Read', key: 1, versions: [0, 0] }, { count: int32 }, { payload: bytes })
/** A request that uses one millisecond of CPU time. */
export const WORK = api({ name: 'Work', key: 2, versions: [0, 0] }, {}, {})
/** Has the key of Heartbeat. */
export const BEAT = api({ name: 'Beat', key: 12, versions: [0, 0] }, {}, {})

export const MIB = 1024 * 1024
const NO_METRICS: Metrics = { counter: () => ({ add: () => {} }), gauge: () => {}, histogram: () => ({ observe: () => {} }) }

export function settingsOf(table: Readonly<Record<string, unknown>>): SecuritySettings {
  return securitySettings(configOf(table), 'default')
}

const fixedTable = <Entry>(entries: readonly (readonly [string, Entry])[]): SerialTable<Entry> => ({
  entries: new Map(entries),
  isComplete: true,
  watch: async () => {},
  upToDate: async () => {},
  commit: () => assert.fail('the table is read-only'),
})

export class ConnectionRig {
  readonly clock = new HandClock()
  readonly lines: string[] = []
  readonly stores: (() => void)[] = []
  readonly deps: KafkaConnectionDeps
  readonly security: ReturnType<typeof scopeRig>['security']
  workCount = 0

  /** `table`: the configuration file. */
  constructor(table: Readonly<Record<string, unknown>> = {}, quotas: readonly Quota[] = []) {
    const { clock } = this
    const { scopes, security, refusals, deadlines } = scopeRig(clock, table, undefined, this.lines)
    this.security = security
    const services = [
      serve(STORE, () => new Promise((resolve) => this.stores.push(() => resolve({}))), { overlaps: true }),
      serve(READ, ({ count }, { caller }) =>
        count > 0
          ? { payload: Buffer.alloc(count) }
          : new Promise((resolve) => caller.whenClosed(() => resolve({ payload: Buffer.alloc(0) }))),
      ),
      serve(BEAT, () => ({})),
      serve(WORK, () => {
        this.workCount++
        clock.nowMs++
        return {}
      }),
      describeAcls({ clock, rules: () => security.rules, bindings: fixedTable([]), clusterAdmins: () => [] }),
    ]
    const serialTable = <Entry>() => fixedTable(quotas.map((quota) => [keyOf(quota.entity), quota as Entry]))
    this.deps = {
      admission: DEFAULT_ADMISSION,
      isPerRequest: false,
      handOvers: undefined,
      clock,
      security,
      refusals,
      trace: () => {},
      dispatcher: lazy(() => new Dispatcher({ clock, metrics: NO_METRICS }, services, new ClientQuotas(clock, { serialTable }))),
      clusterAdmins: () => [],
      deadlines,
      scopes,
      protocol: 'kafka',
      listener: 'kafka',
      resourceKinds: resourceKindsOf(security),
      share: new LoopShare(clock),
      requestPool: new MemoryPool(clock, 3 * MIB),
      responsePool: new MemoryPool(clock, 3 * MIB),
      frameMemory: new FramePool(),
      requestBytesMax: 2.5 * MIB,
      metrics: createConnectionMetrics(NO_METRICS, { connections: new Map(), requestBytes: () => 0, responseBytes: () => 0 }),
      allowsPlaintextSecrets: () => false,
      crash: (reason) => assert.fail(reason),
    }
  }

  connect(address = '127.0.0.1'): RigClient {
    return new RigClient(this, address)
  }

  /** Runs turns of the loop until nothing is left to do. */
  async settle(): Promise<void> {
    do await setImmediate()
    while (this.clock.endTurn())
  }

  async pass(seconds: number): Promise<void> {
    for (let left = seconds; left > 0; left--) {
      this.clock.pass(1000)
      await this.settle()
    }
  }
}

/** The client's end of a connection, and the channel that the connection sees. */
export class RigClient implements Channel {
  readonly transport = 'tcp'
  readonly certificate = undefined
  readonly remote: string
  readonly connection: KafkaConnection
  /** The response frames, without size prefixes. */
  readonly responses: Buffer[] = []
  writeCount = 0
  reads = true
  isPaused = false
  isClosed = false
  isReleased = false
  readonly #rig: ConnectionRig
  readonly #frames = new FrameDecoder()
  #unsent = Buffer.alloc(0)
  #unreadBytes = 0
  #correlationId = 0

  constructor(rig: ConnectionRig, address: string) {
    this.#rig = rig
    this.remote = `${address}:50000`
    this.connection = new KafkaConnection(rig.deps, this, () => {
      assert.ok(!this.isReleased, 'a connection is released once')
      this.isReleased = true
    })
  }

  get unsentBytes(): number {
    return this.#unsent.length
  }

  get correlationIds(): readonly number[] {
    return this.responses.map((frame) => frame.readInt32BE(0))
  }

  frame<Request extends Shape, Response extends Shape>(
    kind: Api<Request, Response>,
    request: NoInfer<WrittenShape<Request>>,
    version = kind.versions[1],
  ): Buffer {
    return requestFrame(kind, request, { version, correlationId: ++this.#correlationId })
  }

  /** Sends in 64 KiB chunks for as long as the connection keeps reading. */
  send(...frames: readonly Buffer[]): void {
    this.#unsent = Buffer.concat([this.#unsent, ...frames])
    while (this.#unsent.length > 0 && !this.isPaused && !this.isClosed) {
      const chunk = this.#unsent.subarray(0, 65_536)
      this.#unsent = this.#unsent.subarray(chunk.length)
      this.connection.onData(chunk)
    }
  }

  /** Undefined when the connection ends without a response. */
  async exchange(frame: Buffer): Promise<Buffer | undefined> {
    const count = this.responses.length
    this.send(frame)
    while (this.responses.length === count && !this.isClosed) await this.#rig.settle()
    await this.#rig.settle()
    return this.responses[count]
  }

  async call<Request extends Shape, Response extends Shape>(
    kind: Api<Request, Response>,
    request: NoInfer<WrittenShape<Request>>,
    version = kind.versions[1],
  ): Promise<ReadShape<Response> | undefined> {
    const frame = await this.exchange(this.frame(kind, request, version))
    return frame && readResponse(kind, version, frame)
  }

  /** Reads the given number of pending response bytes. */
  read(count: number): void {
    this.#unreadBytes = Math.max(0, this.#unreadBytes - count)
    if (this.#unreadBytes === 0) this.connection.onDrain()
  }

  write(): void {
    assert.fail('a response is written as a whole')
  }

  writeAll(pieces: readonly Buffer[]): void {
    this.writeCount++
    for (const piece of pieces) {
      this.#frames.add(piece)
      if (!this.reads) this.#unreadBytes += piece.length
    }
    while (this.#frames.nextKey !== undefined) this.responses.push(this.#frames.take())
  }

  queuedBytes(): number {
    return this.#unreadBytes
  }

  setHandler(): void {
    throw new Error('the rig has no tenants')
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
    this.#rig.clock.endOfTurn(() => this.send())
  }

  end(): void {
    this.destroy()
  }

  destroy(): void {
    if (!this.isClosed) this.#rig.clock.endOfTurn(() => this.connection.onClose())
    this.isClosed = true
  }
}
