// SPDX-License-Identifier: Apache-2.0
// Runs the rescues of an engine, one at a time, as moves of their tenants.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { parseRfc3339 } from '#base/text/rfc3339'
import { matches } from '#base/topic-filter'
import { OUTCOME } from '#contract/client/audit'
import type { MoveReport } from '#contract/client/move'
import { targetOf } from '#contract/client/rescue'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { EngineService } from '#engine'
import type { MetaService } from '#meta'
import type { AuditLog } from '#server'
import type { Stack } from '../compose/stack.ts'
import type { CopyProcesses } from './copy-process.ts'
import { requireSpace } from './refusals.ts'
import { type RescueCommand, RescueJob } from './rescue-job.ts'
import { type RescueRecord, rescueRecords } from './rescue-records.ts'

export interface RescuesDeps {
  /** Undefined in the simulator. */
  readonly processes: CopyProcesses | undefined
  readonly meta: MetaService
  readonly engine: EngineService
  readonly audit: AuditLog
  stackOf(tenant: string): Promise<Stack>
}

export class Rescues implements Component {
  readonly name = 'rescues'
  readonly #ports: Ports
  readonly #deps: RescuesDeps
  readonly #unstored = new Map<string, RescueRecord>()
  #config: Config
  #running: { readonly id: string; readonly job: RescueJob } | undefined

  constructor(ports: Ports, config: Config, deps: RescuesDeps) {
    this.#ports = ports
    this.#config = config
    this.#deps = deps
  }

  async start(): Promise<void> {
    if (this.#config.roles.includes('engine')) await this.#deps.processes?.clean()
  }

  reload(config: Config): void {
    this.#config = config
  }

  /** Each tenant's broker stops its own moves. */
  async stop(): Promise<void> {}

  /** Resolves with the move of the same command, if that still runs on any node. */
  async begin(tenantName: string, command: RescueCommand, startedBy: string): Promise<MoveReport> {
    const { processes, meta, engine, stackOf } = this.#deps
    const { request, fileBytes, isDryRun } = command
    const { archives } = engine
    const stack = await stackOf(tenantName)
    const { moves } = stack.broker.shared
    const tenant = { id: stack.meta.tenant, name: tenantName }
    const kind = stack.rescueOf(request.kind)
    if (kind === undefined || processes === undefined || archives === undefined)
      throw new PlatformError(ERROR_CODES.notReady, `this node cannot rescue a ${request.kind}`)
    if (request.kind === 'kafka-topic') meta.compatibility.require('rescue', 'rescuing a Kafka topic')
    // Earlier releases do not give these topics the permissions of their originals.
    if (request.kind === 'topic' && request.as === undefined) meta.compatibility.require('rescue', 'a rescue into $rescued/')
    if (fileBytes === undefined && this.#config.backup.archive === '')
      throw new PlatformError(ERROR_CODES.conflict, 'continuous backup is off: name a backup file with --file')
    const launch = () => processes.launch(this.#ports.random.bytes(4).toString('hex'), { tenant, request })
    const choice = async () => ({
      owners: [...meta.restoration.origins, await archives.owner()],
      deletedAtMs: request.kind === 'topic' ? await this.#lastDeletion(tenant.id, request.name) : undefined,
    })
    const job = new RescueJob(
      { ports: this.#ports, config: this.#config, kind, records: rescueRecords(stack.meta, this.#unstored), launch, choice },
      command,
    )
    const identity = isDryRun ? undefined : job.identity
    const same = (await moves.list()).moves.find((move) => move.state === 'running' && move.identity === job.identity)
    // An upload ends with its command.
    const isUploading = fileBytes !== undefined && same?.source === undefined
    if (same !== undefined && !isDryRun && !isUploading) return same
    if (same !== undefined && !isDryRun) await moves.find(same.id, true)
    await job.check()
    if (fileBytes !== undefined) await requireSpace(this.#ports.disk, this.#config, fileBytes, 'the temporary restore')
    const { vhost, name: from } = request
    const plan = { kind: 'rescue', vhost, from, to: targetOf(request), total: 0, startedBy, identity, step: 'starting' } as const
    if (this.#running !== undefined) throw new PlatformError(ERROR_CODES.conflict, `this node is running the rescue ${this.#running.id}`)
    return await moves.start(plan, async (move) => {
      this.#running = { id: move.id, job }
      await job.run(move).finally(() => (this.#running = undefined))
    })
  }

  /** Passes a part of its backup file to a rescue. */
  async feed(id: string, offset: number, part: Buffer): Promise<void> {
    if (this.#running?.id !== id) throw new PlatformError(ERROR_CODES.notFound, `this node does not run the rescue ${id}`)
    await this.#running.job.feed(offset, part)
  }

  /** The metadata knows no MQTT topics, but only operators delete them. */
  async #lastDeletion(tenant: TenantId, filter: string): Promise<number | undefined> {
    const fromMs = this.#ports.clock.realtime() - this.#config.backup.keep
    let after: string | undefined
    do {
      const { entries, next } = await this.#deps.audit.find({
        ...{ fromMs, toMs: undefined, after, limit: 1 },
        matches: ({ action, target, outcome, tenantId = DEFAULT_TENANT }) =>
          action === 'DELETE /topics/{topic}' &&
          (outcome === OUTCOME.done || outcome === OUTCOME.unknown) &&
          tenantId === tenant &&
          matches(filter, target.slice('/topics/'.length)),
      })
      if (entries[0] !== undefined) return parseRfc3339(entries[0].time)
      after = next
    } while (after !== undefined)
    return undefined
  }
}
