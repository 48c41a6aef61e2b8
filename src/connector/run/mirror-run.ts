// SPDX-License-Identifier: Apache-2.0
// A Kafka mirror running on this node. Its logs are its checkpoint, so the progress record holds only its owner and totals.
import type { Mirror } from '#contract/client/kafka-mirror'
import { type MirrorDefinition, mirrorSpecOf } from '../definition/definition.ts'
import { ConnectorStatus } from './connector-status.ts'
import type { Run, RunStats } from './run.ts'
import type { RunServices } from './sink-run.ts'

export class MirrorRun implements Run {
  readonly mirror: Mirror
  readonly #status: ConnectorStatus
  #running: Promise<void> | undefined
  #written = 0
  #lost = 0
  #lostAtMs: number | undefined

  constructor(definition: MirrorDefinition, { ports, logger, scopes, counters, mayWrite, mirrors }: RunServices) {
    const { name, redact } = definition
    const scope = scopes.connector
    const status = new ConnectorStatus(name, ports.clock, logger, 'starting', redact)
    this.#status = status
    this.mirror = mirrors().open(mirrorSpecOf(definition), {
      refusal: () =>
        (scope.gate() === 'rate' ? undefined : scope.refusal()) ?? (mayWrite() ? undefined : 'this node cannot reach the metadata'),
      fillsDisk: (topic) => scope.refusesPartitions(topic),
      throttled: () => (scope.gate() === 'rate' ? scope.resumed() : undefined),
      onStored: (messages, bytes) => {
        this.#written += messages
        counters.written.add(messages)
        scope.charge(messages, bytes)
      },
      onLost: (offsets, reason) => {
        this.#lost += offsets
        this.#lostAtMs = ports.clock.realtime()
        counters.lost.add(offsets)
        status.refused(reason)
        logger.log('error', 'a mirror has lost records', { connector: name, reason })
      },
      onHealth: (problem) => {
        if (problem === undefined) status.succeeded()
        else status.failed(problem.kind === 'blocked' ? 'blocked' : 'retrying', problem.reason)
      },
    })
  }

  start(): void {
    this.#running = this.mirror.run()
  }

  wake(): void {
    this.mirror.wake()
  }

  async stop(): Promise<void> {
    this.mirror.close()
    await this.#running
  }

  offsets(): readonly [] {
    return []
  }

  stats(): RunStats {
    const { trouble, lastError } = this.#status
    const { offsets, sinceMs } = this.mirror.lag()
    return {
      trouble,
      lastError,
      written: this.#written,
      deadLetters: 0,
      lost: this.#lost,
      lostAtMs: this.#lostAtMs,
      buffered: 0,
      unread: offsets,
      oldestMs: sinceMs,
      isAtRisk: false,
    }
  }
}
